//! The rows of links, moves, vouchers and deliveries.

use cairn_ledger::{
    ids::{ChainId, PublicKey},
    json::{self, Strictness},
    link::{Delivery, Move, Notice},
    transaction::Declaration,
};

use super::{Builder, NULL, Source, distinct};
use crate::sql::{binary::Timestamp, jsonb::make_storable};

impl Builder {
    pub(super) fn add_moves(&mut self, source: &Source<'_>, chain: ChainId) {
        let Source { parsed, terms, height, time, .. } = source;
        if let Some(record) = parsed.moved() {
            let step = match parsed.locked() {
                Some(output) => ("lock", Some(output.index)),
                None if terms.arrival.is_some() => ("arrival", Some(0)),
                None => ("refund", Some(0)),
            };
            self.add_step(source, step, record, chain);
        }
        if let Some(first) = terms.arrival.as_ref().filter(|it| it.first) {
            let Move { home, asset, class, .. } = &first.record;
            let class = class.as_ref().filter(|_| first.keeps_class);
            let (name, version) = class.map(|it| (&it.name, u64::from(it.version))).unzip();
            let id = parsed.asset();
            let issuers = Vec::<PublicKey>::new();
            self.rows
                .assets
                .push(&[&id, height, time, &issuers, &name, &version, &NULL, home, asset]);
        }
        if let Some(link) = parsed.declaration().and_then(Declaration::link) {
            self.rows.link_versions.push(&[
                &parsed.id(),
                &link.chain,
                &u64::from(link.number),
                height,
                time,
                &link.name,
                &link.state.to_string(),
                &link.cap.map(|it| it.min(i64::MAX.unsigned_abs())),
                &link.shard,
            ]);
        }
        if let Some(Declaration::Delivery(delivery)) = parsed.declaration() {
            delivery
                .settled()
                .for_each(|it| self.add_step(source, ("settlement", None), it, chain));
            self.add_delivery(source, delivery);
        }
    }

    fn add_step(
        &mut self,
        source: &Source<'_>,
        (step, output): (&str, Option<u32>),
        record: &Move,
        chain: ChainId,
    ) {
        self.rows.move_steps.push(&[
            &record.id(),
            &step,
            &source.height,
            &source.time,
            &source.parsed.id(),
            &output,
            if record.from == chain { &record.to } else { &record.from },
            &record.lock,
            &record.asset_on(chain),
            &record.amount,
            &distinct(record.receiver.keys()),
            &Timestamp(record.until),
        ]);
    }

    fn add_delivery(
        &mut self,
        Source { parsed, height, time, .. }: &Source<'_>,
        delivery: &Delivery,
    ) {
        let id = parsed.id();
        let from = delivery.chain();
        let from_time = Timestamp(delivery.evidence.block.header.time_ms);
        let locks = delivery.notices().filter(|it| matches!(it, Notice::Locked(_))).count() as u32;
        self.rows.deliveries.push(&[&id, height, time, &from, &from_time, &locks]);
        for (index, notice) in (0_u32..).zip(delivery.notices()) {
            let (kind, text) = match notice {
                Notice::Class(text) => ("class", text),
                Notice::Policy(text) => ("policy", text),
                Notice::Locked(_)
                | Notice::Arrived(_)
                | Notice::Expired(_)
                | Notice::Replaced(_) => continue,
            };
            let mut data = json::parse(text, Strictness::Lenient).expect("the rules have read it");
            make_storable(&mut data);
            self.rows.carried_declarations.push(&[&id, &index, height, time, &from, &kind, &data]);
        }
    }
}
