//! What `--dry-run` prints.

use cairn_tables::{Asset, Plan};
use serde_json::json;

use crate::{
    json::Json,
    print::{Printed, table},
};

/// How many of the first assets are shown as examples.
const SHOWN: usize = 3;

/// `new` has the assets that the ledger lacks, if it was asked. Only those are shown then.
pub(super) fn printed(plan: &Plan, new: Option<Vec<&Asset>>, all: bool) -> Printed {
    let mut json = Json::from(json!({ "assets": plan.assets.len() }));
    let mut said = plan.header.iter().map(|header| format!("{header}\n")).collect::<String>();
    let mut lines = vec![["column", "field", "type"].map(str::to_owned).to_vec()];
    let mut columns = Vec::new();
    for column in &plan.columns {
        let field = column.path.join(".");
        columns.push(json!({ "column": column.name, "field": field, "type": column.kind_name }));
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
    said.extend(shown.iter().map(|Asset { row, data }| format!("row {row}  {data}\n")));
    let examples = shown.iter().filter_map(|asset| Json::parse(asset.data.as_bytes()).ok());
    json.set("columns", json!(columns));
    json.set("examples", Json::Array(examples.collect()));
    json.set("rows", json!(shown.iter().map(|asset| asset.row).collect::<Vec<_>>()));
    Printed { table: said, json: Some(json) }
}
