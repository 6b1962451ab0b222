//! Columns that say whether a row is to be paid, in which direction, or that its amount is not the whole of it.

use std::collections::BTreeSet;

use super::{choosing, ignoring, listed};
use crate::{
    days::names::month,
    names::{lists, words},
};

// In the lists of values, `_` stands for a blank.

const STATUS_NAMES: &str =
    "status statut stato situação situacao zustand статус 状态 状態 ステータス";
/// These also name a part of an address or of a project.
const STATE_NAMES: &str = "state état etat estado stan stage result outcome";
const PAYMENT_NAMES: &str =
    "payment payout pay invoice transaction transfer approval paiement pago płatności";
/// A status with such a word, also within a compound, is that of the recipient.
const PERSONAL_NAMES: &str = "employ staff worker job contract marital civil famil tax filing vat residen visa \
    citizen immigration member student customer client loyalty veteran union insur pension flsa exempt beschäftigung \
    mitarbeiter steuer mitglied kunden versicherung emploi fiscal laboral";
/// A value in such a column holds the row back.
const STOPPING_NAMES: &str = "paid cancelled canceled cancel void voided hold blocked skip exclude excluded \
    rejected reversed refunded settled sent done deleted disputed bezahlt gezahlt ausgezahlt überwiesen storniert \
    storno gesperrt erledigt payé payée réglé annulé pagado pagada anulado cancelado pagato annullato pago betaald";
/// A row needs a value in such a column.
const ALLOWING_NAMES: &str = "approved approval approve authorised authorized released confirmed include eligible \
    active payable freigabe freigegeben genehmigt approuvé validé aprobado approvato aprovado goedgekeurd";
const SIGN_NAMES: &str = "sign direction vorzeichen richtung sens signe signo segno dc cd drcr crdr sh debitcredit \
    creditdebit sollhaben cdtdbtind afbij";
/// The values that leave an amount as it is are 0 in the first list, and 1 in the second.
const ADDING_NAMES: &str = "cents cent pence rappen centimes centavos céntimos decimals exponent";
const SCALING_NAMES: &str =
    "multiplier factor scale divisor faktor multiplikator facteur multiplicateur multiplicador";

const STOPPING_VALUES: &str = "paid already_paid paid_out paid_earlier partially_paid cancelled canceled cancel void \
    voided on_hold hold blocked rejected declined denied failed reversed refunded returned settled disputed duplicate \
    draft unapproved not_approved do_not_pay don_t_pay bezahlt bereits_bezahlt ausgezahlt überwiesen storniert storno \
    gesperrt abgelehnt nicht_zahlen payé payée déjà_payé réglé annulé annulée rejeté bloqué pagado pagada anulado \
    cancelado rechazado pagato annullato pago betaald geannuleerd anulowano anulowana zapłacono opłacono оплачено отменено 已支付 已付款 支払済";
/// A remark with these words holds its row back.
const STOPPING_REMARKS: [&str; 8] = [
    "do_not_pay",
    "don_t_pay",
    "already_paid",
    "paid_on_",
    "on_hold",
    "nicht_zahlen",
    "bereits_bezahlt",
    "ne_pas_payer",
];
/// After a status, these say when, how or why. Other words may name what is paid for, as in `paid leave`.
const CIRCUMSTANCES: &str = "by on in at as via with due because after until since see last today yesterday earlier \
    already twice cash am im von vom durch wegen bis bar le par el por il dal em op door";
/// These statuses also name what is paid for, as in `Draft 2 of the logo`.
const ALSO_NOUNS: &str = "draft pago";
const DUE_VALUES: &str = "due open unpaid not_paid outstanding overdue approved ready new active ok payable to_pay \
    authorised authorized confirmed offen fällig unbezahlt freigegeben genehmigt à_payer ouvert approuvé validé \
    aprobado da_pagare do_zapłaty approvato aprovado goedgekeurd";
/// These may await the payment or its approval, which shows only beside other values.
const WAITING_VALUES: &str = "pending scheduled ausstehend en_attente pendiente pendente";
/// These hold a row back if its column has a status. Elsewhere they may describe a job or a delivery.
const PROGRESS_VALUES: &str = "completed complete done finished processed processing in_progress sent submitted closed \
    executed success successful succeeded transferred cleared error expired waiting queued review in_review \
    under_review not_yet tbd tbc requested terminated inactive suspended erledigt abgeschlossen ausgeführt \
    in_bearbeitung in_prüfung noch_nicht terminé traité en_cours completado procesado completato concluído";
/// A value that begins so is still waiting.
const WAITING_WORDS: &str = "not pending awaiting waiting needs nicht noch pas";
/// These are due, but do not show that their column has a status: `OK` is also Oklahoma.
const VAGUE_VALUES: &str = "ok new active";
/// Beside other rows, these are owed by the recipient.
const CREDIT_NOTES: &str = "credit_note credit_memo creditnote gutschrift rechnungskorrektur avoir note_de_crédit \
    nota_de_crédito nota_di_credito abono creditnota";
const YES: &str = "yes y true x ✓ ✔ ✅ ja j wahr oui vrai sí si sì sim verdadero vero tak да signed accepted granted \
    released included eligible";
const NO: &str = "no n false 0 nein falsch non faux não nao falso nee нет";
const DIRECTIONS: [(&str, &str); 9] = [
    ("debit", "credit"),
    ("débit", "crédit"),
    ("dr", "cr"),
    ("dbit", "crdt"),
    ("soll", "haben"),
    ("in", "out"),
    ("incoming", "outgoing"),
    ("af", "bij"),
    ("+", "-"),
];

/// The message about a column that a payment would leave out, if its values matter. `name` is how flags name it.
pub(super) fn doubt(name: &str, heading: &str, cells: &[(u64, &str)]) -> Option<String> {
    let values: Vec<String> = cells.iter().map(|(_, value)| folded(value)).collect();
    if values.iter().all(String::is_empty) {
        return None;
    }
    let words = words(heading);
    let is_named = |list: &str| words.iter().any(|word| lists(list, word));
    let ends_with = |list: &str| {
        words.iter().any(|word| list.split_whitespace().any(|known| word.ends_with(known)))
    };
    let has = |list: &str| values.iter().any(|value| lists(list, value));
    let is_uniform = values.iter().all(|value| *value == values[0]);
    let is_no = |value: &str| {
        value.is_empty() || value == "-" || lists(NO, value) || value.parse() == Ok(0.0)
    };
    let remarks = cells.iter().zip(&values).filter(|((_, text), _)| is_stopping_remark(text));
    let stopping: BTreeSet<&str> = remarks.map(|(_, value)| value.as_str()).collect();
    let is_stopping = |value: &str| stopping.contains(value);
    // `Paid to` has a name, and `hours paid` no amount.
    let is_other = is_named("to by for an von par hours days leave");
    let has_both = |(one, other): (&str, &str)| {
        let is_direction = |value: &String| value.is_empty() || value == one || value == other;
        has(one) && has(other) && values.iter().all(is_direction)
    };
    let is_sign = lists(SIGN_NAMES, &words.concat());
    let has_statuses = values.iter().any(|value| is_stopping(value) || is_status(value));
    let is_personal = PERSONAL_NAMES.split_whitespace().any(|known| words.concat().contains(known));
    let is_status_column = match () {
        () if ends_with(STATUS_NAMES) => has_statuses || !is_personal,
        () if is_named(STATE_NAMES) => has_statuses || is_named(PAYMENT_NAMES),
        () => has(WAITING_VALUES) && !is_uniform && values.iter().all(|value| is_status(value)),
    };
    let is_yes = |value: &str| {
        lists(YES, value) || (lists(DUE_VALUES, value) && !lists("open new offen", value))
    };
    // `Approved by` has names, and `approval` may have dates or codes.
    let has_verdicts = values.iter().any(|value| is_yes(value))
        || (words.len() == 1 && !cells.iter().any(|(_, text)| text.contains(char::is_numeric)));

    let check = |what: &str, is_payable: &dyn Fn(&str) -> bool| {
        let example = values.iter().position(|value| is_payable(value));
        (!values.iter().all(|value| is_payable(value))).then(|| {
            let choice = choosing(name, example.map_or("VALUE", |at| cells[at].1));
            let has_choice = !values.iter().all(|value| is_stopping(value));
            format!(
                "column {name:?} may {what}: it has {}: {}, {}",
                listed(cells.iter().copied()),
                if has_choice { &choice } else { "no row is due" },
                ignoring(name)
            )
        })
    };
    let not_due = "say that rows are not to be paid";
    match () {
        () if is_sign || DIRECTIONS.into_iter().any(has_both) => {
            check("give the direction of each amount", &|value| is_uniform && value != "-")
        }
        () if has(CREDIT_NOTES) && !is_uniform => {
            check("give the direction of each amount", &|value| !lists(CREDIT_NOTES, value))
        }
        () if is_status_column => check(not_due, &|value| {
            lists(DUE_VALUES, value) || (is_uniform && lists(WAITING_VALUES, value))
        }),
        () if is_named(STOPPING_NAMES) && !is_other => check(not_due, &is_no),
        () if is_named(ALLOWING_NAMES) || heading.to_lowercase() == "pay?" => {
            check(not_due, &|value| {
                let is_entry = !is_no(value) && !is_stopping(value) && !is_status(value);
                is_yes(value) || value == "1" || (is_entry && !has_verdicts)
            })
        }
        () if lists(ADDING_NAMES, &words.concat()) => check("change the amounts", &is_no),
        () if lists(SCALING_NAMES, &words.concat()) => {
            check("change the amounts", &|value| value.is_empty() || value.parse() == Ok(1.0))
        }
        () => check(not_due, &|value| !is_stopping(value)),
    }
}

/// Whether a folded value shows how far a payment has got.
fn is_status(value: &str) -> bool {
    let is_listed =
        [DUE_VALUES, WAITING_VALUES, PROGRESS_VALUES].iter().any(|list| lists(list, value));
    let is_waiting = value.split_once('_').is_some_and(|(first, _)| lists(WAITING_WORDS, first));
    (is_listed || is_waiting) && !lists(VAGUE_VALUES, value)
}

/// Whether a text holds its row back in any column, as `Cancelled - see mail` does.
fn is_stopping_remark(text: &str) -> bool {
    let mut clauses = text.split(" - ").flat_map(|part| part.split(['–', ':', ',', ';', '(', '!']));
    let whole = format!("_{}", folded(text));
    clauses.next().is_some_and(|first| lists(STOPPING_VALUES, &folded(first)))
        || begins_with_status(text)
        || STOPPING_REMARKS.iter().any(|remark| whole.contains(&format!("_{remark}")))
}

/// Whether a text is a status with its circumstances, as `Paid 12 Jan` and `Cancelled by customer` are.
fn begins_with_status(text: &str) -> bool {
    let parts = Vec::from_iter(text.split_whitespace().take(3));
    (1..parts.len()).any(|at| {
        let status = folded(&parts[..at].join(" "));
        let next = folded(parts[at]);
        lists(STOPPING_VALUES, &status)
            && !lists(ALSO_NOUNS, &status)
            && (parts[at].starts_with(char::is_numeric)
                || lists(CIRCUMSTANCES, &next)
                || month(&next).is_some())
    })
}

/// The words of a value in lower case, or all of a value without words.
fn folded(value: &str) -> String {
    let words = words(value).join("_");
    if words.is_empty() { value.replace(',', ".") } else { words }
}
