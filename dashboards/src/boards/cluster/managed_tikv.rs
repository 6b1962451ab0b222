//! The stores and PD members of `spec.tikv.managed`, as PD sees them.

use crate::boards::{Panel, Query, Row, board::Unit};

const WITH_MANAGED_TIKV: &str = "only with spec.tikv.managed";

pub(super) fn row() -> Row {
    let query = |legend, expression| Query::new(legend, expression).may_be_empty(WITH_MANAGED_TIKV);
    Row::collapsed(
        "Managed TiKV",
        vec![
            Panel::lines("Free space of stores", Unit::Bytes, "Free space on the volume of each store. Below a fifth of its size, PD moves data away from it. Raise spec.tikv.managed.stores.storage.size before that.")
                .add(query("{{store}}", "min by (store) (cairn_tikv_store_available_bytes{@})")),
            Panel::lines("Stores that are up", Unit::Exact, "Stores that send heartbeats to PD, and all stores. With three copies of the data, one store may be down. If the lines stay apart, check the pods.")
                .add(query("up", "sum(max by (store) (cairn_tikv_store_up{@}))"))
                .add(query("all", "count(max by (store) (cairn_tikv_store_up{@}))")),
            Panel::lines("PD members that are up", Unit::Exact, "Healthy members of PD, and all members. TiKV works while more than half of them are up. If the lines stay apart, check the pods.")
                .add(query("up", "sum(max by (member) (cairn_tikv_pd_up{@}))"))
                .add(query("all", "count(max by (member) (cairn_tikv_pd_up{@}))")),
        ],
    )
}
