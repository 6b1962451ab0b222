//! What `--dry-run` prints.

use cairn_tables::{Asset, Plan, Purpose, json::Json};
use serde_json::json;

use crate::console::print::{Printed, harmless, table};

/// How many of the first assets are shown as examples.
const SHOWN: usize = 3;

/// `new` has the assets that the ledger lacks, if it was asked. Only those are shown then.
pub(super) fn printed(plan: &Plan, new: Option<Vec<&Asset>>, all: bool) -> Printed {
    let mut json = Json::from(json!({ "assets": plan.assets.len() }));
    let mut said = plan.header.iter().map(|header| format!("{header}\n")).collect::<String>();
    let mut lines = vec![["column", "field", "type"].map(str::to_owned).to_vec()];
    let mut columns = Vec::new();
    for column in &plan.columns {
        let mut field = column.path.join(".");
        let mut described =
            json!({ "column": column.name, "field": field, "type": column.kind_name });
        if let Some(purpose) = column.purpose {
            let purpose = if purpose == Purpose::Owner { "owner" } else { "amount" };
            described["purpose"] = purpose.into();
            field = format!("{field} (the {purpose})").trim_start().to_owned();
        }
        columns.push(described);
        lines.push(vec![column.name.clone(), field, column.kind_name.to_owned()]);
    }
    if !columns.is_empty() {
        said.push_str(&table(&lines));
    }
    let number = plan.assets.len();
    said.push_str(&format!("{number} asset{}", if number == 1 { "" } else { "s" }));
    if let Some(new) = &new {
        said.push_str(&format!(", {} new", new.len()));
        json.set("new", json!(new.len()));
    }
    let mut shown = new.unwrap_or_else(|| plan.assets.iter().collect());
    if !all && shown.len() > SHOWN + 1 {
        shown.drain(SHOWN..shown.len() - 1);
        said.push_str(", for example (--all shows all)");
    }
    said.push_str(if shown.is_empty() { "\n" } else { ":\n" });
    for Asset { row, data, owner, amount, .. } in &shown {
        let amount = amount.as_ref().map_or(String::new(), |amount| format!("  amount {amount}"));
        let owner = owner.as_ref().map_or(String::new(), |it| format!("  to {}", harmless(it)));
        said.push_str(&format!("row {row}  {data}{amount}{owner}\n"));
    }
    let owners: Vec<_> = shown.iter().filter_map(|asset| asset.owner.as_ref()).collect();
    let amounts = shown.iter().filter_map(|asset| asset.amount.as_ref()).collect();
    for (name, values) in [("owners", owners), ("amounts", amounts)] {
        if !values.is_empty() {
            json.set(name, json!(values));
        }
    }
    let examples = shown.iter().filter_map(|asset| Json::parse(asset.data.as_bytes()).ok());
    json.set("columns", json!(columns));
    json.set("examples", Json::Array(examples.collect()));
    json.set("rows", json!(shown.iter().map(|asset| asset.row).collect::<Vec<_>>()));
    Printed { table: said, json: Some(json) }
}
