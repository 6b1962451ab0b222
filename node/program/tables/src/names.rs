//! What the name of a column says about its values. `8528.00` is a price or a customs code, and only the
//! name shows which. A name decides whether the import stops, never what a value becomes.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    Identifier,
    Quantity,
    Date,
    Unknown,
}

/// These make an identifier of any name that ends with them.
const ENDINGS: &str = "id no nr num number nummer numero número numéro code codigo código codice kod version \
    versión versione versie ref reference key номер код 番号 编号";

const IDENTIFIERS: &str = "accession account address article artikel barcode build chapter clause \
    classification dewey ean fax firmware gtin hs hts iban icd identifier inventory ip isbn konto lot mobile \
    model part partno phone plz postcode release revision section serial shelfmark signatur sku software \
    tariff taric tel telefon telefono teléfono téléphone wbs zip fw os rev v ver \
    aktenzeichen diagnose diagnosis docket";

const QUANTITIES: &str = "amount area balance budget cost count credit debit depth discount distance \
    duration eur fee gross height hours income kg km lat latitude length lng lon longitude net percent \
    population price qty quantity rate rating revenue salary sales score size stock sum tax temperature \
    charge mass msrp paid ph piece rrp \
    total usd value volume weight width anzahl betrag breite brutto einwohner gewicht höhe kosten länge menge \
    ek vk stück netto preis summe umsatz wert montant poids prix quantité valeur cantidad coste importe peso precio valor \
    importo prezzo preço quantità aantal bedrag prijs pris cena цена сумма стоимость 価格 金額 价格 金额";

const DATES: &str = "acquired at birthday born bought created date day delivered due end expires expiry from \
    on purchased received since sold start time until updated checked expiration inspected modified seen \
    am anschaffung bis eingang datum geboren gekauft kauf seit data dato \
    fecha jour päivä pvm tarih дата 日付 日期";

/// Names that say nothing about the values.
const OTHERS: &str = "author brand category city color colour comment country customer department description \
    email item location name note owner product room status supplier title type unit beschreibung bezeichnung \
    ort raum standort désignation lieu nom descripción nombre ubicación";

/// Shorter words are not looked for at the end of compounds such as `Kaufpreis`.
const COMPOUND_BYTES_MIN: usize = 4;

pub(super) fn meaning(name: &str) -> Meaning {
    let words = words(name);
    let last = &words[words.len().saturating_sub(1)..];
    let lists = [
        (ENDINGS, last, Meaning::Identifier),
        (QUANTITIES, &words[..], Meaning::Quantity),
        (DATES, &words[..], Meaning::Date),
        (IDENTIFIERS, &words[..], Meaning::Identifier),
    ];
    let find = |matches: fn(&str, &str) -> bool| {
        lists.iter().find_map(|(list, words, meaning)| {
            let has = |word: &String| list.split_whitespace().any(|known| matches(word, known));
            words.iter().any(has).then_some(*meaning)
        })
    };
    find(|word, known| word == known || word.strip_suffix('s') == Some(known))
        .or_else(|| find(|word, known| known.len() >= COMPOUND_BYTES_MIN && word.ends_with(known)))
        .unwrap_or(Meaning::Unknown)
}

/// Whether a text is a common name of a column.
pub(super) fn is_usual_name(text: &str) -> bool {
    let text = text.to_lowercase();
    [ENDINGS, IDENTIFIERS, QUANTITIES, DATES, OTHERS].iter().any(|list| lists(list, &text))
}

/// Whether a list with blanks between its words has this one.
pub(super) fn lists(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known == word)
}

/// The words of `Unit price`, `unit_price` or `unitPrice`, in lower case.
pub(super) fn words(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut before = ' ';
    for character in text.chars() {
        if character.is_uppercase() && before.is_lowercase() {
            spaced.push(' ');
        }
        spaced.push(if character.is_alphabetic() { character } else { ' ' });
        before = character;
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}
