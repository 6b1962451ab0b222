//! Names the parties in an error as the request has named them. The library and the ledger know only their keys.

use std::{collections::HashMap, iter};

use cairn_client::{PublicKey, keys::parse_key};

use super::Call;
use crate::{handlers::Answer, schema::Kind, writes::element::Element};

impl<'a> Call<'a> {
    /// Puts the request's names and addresses in the place of their keys, in the answer or in those to a list's elements.
    /// The log has the errors of events, so those stay without names.
    pub(crate) async fn name_parties(&self, answers: &mut [Answer]) {
        let has_key = |answer: &Answer| {
            answer.as_ref().is_err_and(|it| runs(&it.0.detail).any(|run| key_in(run).is_some()))
        };
        if self.route.takes_events() || !answers.iter().any(has_key) {
            return;
        }
        let parties = self.service.threads.run(|| self.parties_by_key()).await;
        for rejection in answers.iter_mut().filter_map(|answer| answer.as_mut().err()) {
            let mut detail = String::new();
            for run in runs(&rejection.0.detail) {
                detail.push_str(
                    key_in(run).and_then(|key| parties.get(&key).copied()).unwrap_or(run),
                );
            }
            rejection.0.detail = detail;
        }
    }

    fn parties_by_key(&self) -> HashMap<PublicKey, &'a str> {
        let mut parties = HashMap::new();
        let mut add = |kind: Kind, text: &'a str| match kind {
            Kind::Name(_) => parties.extend([(self.service.accounts.public_key(text), text)]),
            Kind::Address(_) => parties.extend(parse_key(text).ok().map(|key| (key, text))),
            _ => {}
        };
        let elements = Vec::from_iter(Element::all_of(self).into_iter().flatten());
        for call in iter::once(self).chain(elements.iter().map(|element| &element.call)) {
            call.parameters.visit_texts(call.route.parameters, &mut add);
            call.body.visit_texts(call.route.fields(), &mut add);
        }
        parties
    }
}

/// Cuts a text into runs of letters and digits, and the runs between them.
fn runs(text: &str) -> impl Iterator<Item = &str> {
    let is_alike = |a: &u8, b: &u8| a.is_ascii_alphanumeric() == b.is_ascii_alphanumeric();
    let runs = text.as_bytes().chunk_by(is_alike);
    runs.map(|run| str::from_utf8(run).expect("each cut is beside an ASCII character"))
}

fn key_in(run: &str) -> Option<PublicKey> {
    run.parse().ok()
}
