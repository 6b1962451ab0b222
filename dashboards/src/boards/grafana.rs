//! Writes a dashboard as the JSON that Grafana 10 and later imports, with a place on the grid for each
//! panel.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::{
    CLUSTER, FLEET, OPERATOR, TAG,
    board::{
        Annotation, Dashboard, KeyColumn, Kind, Panel, Query, Threshold, Unit, ValueMapping,
        Variable,
    },
};

/// The schema of Grafana 10. Later versions migrate it, earlier ones reject it.
const SCHEMA_VERSION: u32 = 39;

/// Columns of the grid.
const COLUMNS: u32 = 24;

/// Shown instead of "No data" where an empty result is normal. It is also true when nothing is scraped.
const NO_VALUE: &str = "none reported";

impl Dashboard {
    /// The content of the file: one key per line, in alphabetical order.
    #[must_use]
    pub fn json(&self) -> String {
        format!("{:#}\n", self.value())
    }

    pub(super) fn value(&self) -> Value {
        sorted(json!({
            "uid": self.uid,
            "title": self.title,
            "description": self.description,
            "tags": [TAG],
            "schemaVersion": SCHEMA_VERSION,
            "version": 1,
            "editable": false,
            "timezone": "browser",
            "time": { "from": "now-1h", "to": "now" },
            "timepicker": {},
            "refresh": "30s",
            "fiscalYearStartMonth": 0,
            "weekStart": "",
            "liveNow": false,
            // A shared crosshair in all panels.
            "graphTooltip": 1,
            "links": links(self.uid),
            "annotations": { "list": self.annotations.iter().map(annotation).collect::<Vec<_>>() },
            "templating": { "list": variables(&self.variables) },
            "panels": self.placed(),
        }))
    }

    /// Places the panels of each row from left to right, and begins a new line when one is full.
    fn placed(&self) -> Vec<Value> {
        let mut placed = vec![];
        let mut id = 0;
        let mut top = 0;
        for row in &self.rows {
            id += 1;
            let row_id = id;
            let below = top + 1;
            let mut x = 0;
            let mut y = below;
            let mut tallest = 0;
            let mut panels = vec![];
            for panel in &row.panels {
                if x + panel.width > COLUMNS {
                    (x, y, tallest) = (0, y + tallest, 0);
                }
                id += 1;
                let at = json!({ "x": x, "y": y, "w": panel.width, "h": panel.height });
                panels.push(panel_json(panel, id, at));
                (x, tallest) = (x + panel.width, tallest.max(panel.height));
            }
            let heading = |panels: &[Value]| {
                json!({
                    "type": "row", "id": row_id, "title": row.title, "collapsed": row.collapsed,
                    "gridPos": { "x": 0, "y": top, "w": COLUMNS, "h": 1 }, "panels": panels,
                })
            };
            if row.collapsed {
                placed.push(heading(&panels));
                top = below;
            } else {
                placed.push(heading(&[]));
                placed.append(&mut panels);
                top = y + tallest;
            }
        }
        placed
    }
}

fn prometheus() -> Value {
    json!({ "type": "prometheus", "uid": "$datasource" })
}

/// Links to the other dashboards. They do not pass variables on, because their values differ.
fn links(from: &str) -> Vec<Value> {
    [(FLEET, "All clusters"), (CLUSTER, "One cluster"), (OPERATOR, "Operator")]
        .into_iter()
        .filter(|(uid, _)| *uid != from)
        .map(|(uid, title)| {
            json!({
                "type": "link", "title": title, "url": format!("/d/{uid}?var-datasource=${{datasource}}"),
                "icon": "dashboard", "tooltip": "", "tags": [], "asDropdown": false,
                "includeVars": false, "keepTime": true, "targetBlank": false,
            })
        })
        .collect()
}

fn annotation(annotation: &Annotation) -> Value {
    json!({
        "name": annotation.name, "datasource": prometheus(), "enable": true, "hide": false,
        "iconColor": annotation.colour, "expr": annotation.expression, "step": "30s",
        "titleFormat": annotation.name, "textFormat": annotation.text,
        "useValueForTime": annotation.value_is_time,
        "tagKeys": "cairndb_io_validator,cairndb_io_sink",
    })
}

fn variables(variables: &[Variable]) -> Vec<Value> {
    let mut list = vec![json!({
        "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus",
        "hide": 0, "includeAll": false, "multi": false, "options": [],
        "refresh": 1, "regex": "", "skipUrlSync": false,
    })];
    list.extend(variables.iter().map(|variable| {
        let mut value = json!({
            "name": variable.name, "label": variable.label, "type": "query",
            "datasource": prometheus(), "query": variable.query, "definition": variable.query,
            "hide": 0, "includeAll": variable.multi, "multi": variable.multi,
            // Refreshed when the time range changes; sorted by name.
            "options": [], "refresh": 2, "sort": 1, "regex": "", "skipUrlSync": false,
        });
        if variable.multi {
            value["allValue"] = json!(".+");
            value["current"] = json!({ "selected": true, "text": ["All"], "value": ["$__all"] });
        }
        value
    }));
    list
}

fn panel_json(panel: &Panel, id: u32, at: Value) -> Value {
    let targets =
        panel.queries.iter().enumerate().map(|(index, query)| target(panel, index, query));
    let mut json = json!({
        "id": id,
        "type": kind_id(panel.kind),
        "title": panel.title,
        "description": panel.description,
        "datasource": prometheus(),
        "gridPos": at,
        "targets": targets.collect::<Vec<_>>(),
        "fieldConfig": { "defaults": defaults(panel), "overrides": overrides(panel) },
        "options": options(panel),
    });
    if panel.kind == Kind::Table {
        json["transformations"] = transformations(panel);
    }
    json
}

fn kind_id(kind: Kind) -> &'static str {
    match kind {
        Kind::Stat => "stat",
        Kind::Lines | Kind::Stack => "timeseries",
        Kind::States => "state-timeline",
        Kind::Heatmap => "heatmap",
        Kind::Table => "table",
    }
}

/// The `refId` of a query within its panel: A, B, C, …
fn ref_id(index: usize) -> String {
    let letter = u8::try_from(index).ok().and_then(|index| b'A'.checked_add(index));
    char::from(letter.expect("a panel has fewer than 64 queries")).to_string()
}

fn target(panel: &Panel, index: usize, query: &Query) -> Value {
    let table = panel.kind == Kind::Table;
    // The last value of a range would be that of the last moment at which a process was alive.
    let instant = table || panel.kind == Kind::Stat;
    let format = match panel.kind {
        Kind::Table => "table",
        Kind::Heatmap => "heatmap",
        Kind::Stat | Kind::Lines | Kind::Stack | Kind::States => "time_series",
    };
    json!({
        "refId": ref_id(index), "datasource": prometheus(), "editorMode": "code",
        "expr": query.expression, "format": format, "instant": instant, "range": !instant,
        "legendFormat": if table { "__auto" } else { query.legend },
    })
}

fn thresholds(thresholds: &[Threshold]) -> Value {
    let thresholds: Vec<_> =
        thresholds.iter().map(|(from, colour)| json!({ "value": from, "color": colour })).collect();
    json!({ "mode": "absolute", "steps": thresholds })
}

fn may_be_empty(panel: &Panel) -> bool {
    panel.queries.iter().all(|query| query.empty_reason.is_some())
}

fn mappings(panel: &Panel, mappings: &[ValueMapping]) -> Value {
    let options: BTreeMap<_, _> = mappings
        .iter()
        .enumerate()
        .map(|(index, (value, text, colour))| {
            (value.to_string(), json!({ "text": text, "color": colour, "index": index }))
        })
        .collect();
    let values = (!options.is_empty()).then(|| json!({ "type": "value", "options": options }));
    // Grafana gives a missing value and NaN the colour of the lowest threshold, unless they are mapped.
    let missing = match panel.kind {
        Kind::Stat if may_be_empty(panel) => Some(NO_VALUE),
        Kind::Stat => Some("No data"),
        Kind::Table => Some("–"),
        Kind::Lines | Kind::Stack | Kind::States | Kind::Heatmap => None,
    };
    let missing = missing.map(|text| {
        let result = json!({ "text": text, "color": "text", "index": mappings.len() });
        json!({ "type": "special", "options": { "match": "null+nan", "result": result } })
    });
    values.into_iter().chain(missing).collect()
}

fn defaults(panel: &Panel) -> Value {
    let colour = match panel.kind {
        Kind::Stat if panel.thresholds.is_empty() => {
            json!({ "mode": "fixed", "fixedColor": "blue" })
        }
        // A timeline that is coloured by thresholds ignores its mappings.
        Kind::States => json!({ "mode": "fixed", "fixedColor": "text" }),
        Kind::Stat | Kind::Table => json!({ "mode": "thresholds" }),
        Kind::Lines | Kind::Stack | Kind::Heatmap => json!({ "mode": "palette-classic" }),
    };
    let plain = vec![(None, "text")];
    let mut defaults = json!({
        "unit": panel.unit.id(),
        "color": colour,
        "thresholds": thresholds(if panel.thresholds.is_empty() { &plain } else { &panel.thresholds }),
        "custom": custom(panel.kind),
        "mappings": mappings(panel, &panel.mappings),
    });
    if matches!(panel.kind, Kind::Lines | Kind::Stack) && !panel.thresholds.is_empty() {
        defaults["custom"]["thresholdsStyle"] = json!({ "mode": "dashed" });
    }
    for (name, bound) in [("min", panel.min), ("max", panel.max)] {
        if let Some(bound) = bound {
            defaults[name] = json!(bound);
        }
    }
    if may_be_empty(panel) {
        defaults["noValue"] = json!(NO_VALUE);
    }
    defaults
}

/// Settings that differ from Grafana's defaults.
fn custom(kind: Kind) -> Value {
    match kind {
        Kind::Stat | Kind::Heatmap | Kind::Table => json!({}),
        Kind::Lines => json!({ "fillOpacity": 5, "showPoints": "never" }),
        Kind::Stack => json!({
            "fillOpacity": 30, "showPoints": "never", "stacking": { "mode": "normal", "group": "A" },
        }),
        Kind::States => json!({ "lineWidth": 0, "fillOpacity": 80 }),
    }
}

fn options(panel: &Panel) -> Value {
    let legend = json!({
        "showLegend": true, "displayMode": "list", "placement": "bottom", "calcs": [],
    });
    match panel.kind {
        Kind::Stat => json!({
            "reduceOptions": { "calcs": ["last"], "fields": "", "values": false },
            "colorMode": "value", "graphMode": "none",
        }),
        Kind::Lines | Kind::Stack => {
            json!({ "legend": legend, "tooltip": { "mode": "multi", "sort": "desc" } })
        }
        Kind::States => json!({
            "mergeValues": true, "showValue": "never", "rowHeight": 0.8, "legend": legend,
            "tooltip": { "mode": "single", "sort": "none" },
        }),
        Kind::Heatmap => json!({
            // Prometheus returns buckets.
            "calculate": false, "rowsFrame": { "layout": "auto" }, "cellGap": 1,
            "filterValues": { "le": 1e-9 }, "showValue": "never",
            "color": {
                "mode": "scheme", "scheme": "Oranges", "fill": "dark-orange", "steps": 64,
                "scale": "exponential", "exponent": 0.5, "reverse": false,
            },
            "yAxis": { "axisPlacement": "left", "reverse": false, "unit": panel.unit.id() },
            "legend": { "show": true },
            "tooltip": { "mode": "single", "showColorScale": false, "yHistogram": false },
        }),
        Kind::Table => json!({ "showHeader": true, "cellHeight": "sm" }),
    }
}

/// Settings of single lines and columns.
fn overrides(panel: &Panel) -> Vec<Value> {
    let mut overrides: Vec<_> = panel.keys.iter().map(key_override).collect();
    for query in &panel.queries {
        let properties = properties(panel, query);
        if !properties.is_empty() {
            let properties: Vec<_> = properties
                .into_iter()
                .map(|(id, value)| json!({ "id": id, "value": value }))
                .collect();
            overrides.push(json!({
                "matcher": { "id": "byName", "options": query.legend }, "properties": properties,
            }));
        }
    }
    overrides
}

fn properties(panel: &Panel, query: &Query) -> Vec<(&'static str, Value)> {
    let mut properties = vec![];
    if let Some(unit) = query.unit.map(Unit::id) {
        properties.push(("unit", json!(unit)));
    }
    if !query.thresholds.is_empty() {
        properties.push(("thresholds", thresholds(&query.thresholds)));
    }
    if !query.mappings.is_empty() {
        properties.push(("mappings", mappings(panel, &query.mappings)));
    }
    // Table cells are coloured only where a query has thresholds or mappings.
    if panel.kind == Kind::Table && !(query.thresholds.is_empty() && query.mappings.is_empty()) {
        properties.push(("custom.cellOptions", json!({ "type": "color-text" })));
    }
    if let Some(colour) = query.colour {
        properties.push(("color", json!({ "mode": "fixed", "fixedColor": colour })));
    }
    if query.dashed {
        let dashes = json!({ "fill": "dash", "dash": [8, 8] });
        properties.push(("custom.lineStyle", dashes));
        properties.push(("custom.fillOpacity", json!(0)));
        properties.push(("custom.stacking", json!({ "mode": "none", "group": "A" })));
    }
    properties
}

fn key_override(key: &KeyColumn) -> Value {
    // With the unit of the table, the name 2024 would be shown as "2.02 K".
    let mut properties = vec![json!({ "id": "unit", "value": "string" })];
    if let Some((title, url)) = key.link {
        let links = json!([{ "title": title, "url": url, "targetBlank": false }]);
        properties.push(json!({ "id": "links", "value": links }));
    }
    json!({ "matcher": { "id": "byName", "options": key.heading }, "properties": properties })
}

/// Joins the results of a table's queries by the key columns, with the other columns in the order of the
/// queries.
fn transformations(panel: &Panel) -> Value {
    let mut hidden = Map::new();
    let mut order = Map::new();
    let mut names = Map::new();
    hidden.insert("Time".into(), json!(true));
    for key in &panel.keys {
        order.insert(key.label.into(), json!(order.len()));
        names.insert(key.label.into(), json!(key.heading));
    }
    for (index, query) in panel.queries.iter().enumerate() {
        let value = format!("Value #{}", ref_id(index));
        let shown = match query.shown_label {
            None => value,
            Some(label) => {
                hidden.insert(value, json!(true));
                label.to_owned()
            }
        };
        order.insert(shown.clone(), json!(order.len()));
        names.insert(shown, json!(query.legend));
    }
    json!([
        { "id": "merge", "options": {} },
        { "id": "organize", "options": {
            "excludeByName": hidden, "includeByName": {}, "indexByName": order, "renameByName": names,
        } },
    ])
}

/// Sorts the keys of all objects. `serde_json` keeps the order of insertion when another crate of the
/// build enables that feature.
fn sorted(value: Value) -> Value {
    match value {
        Value::Object(object) => {
            let sorted: BTreeMap<_, _> =
                object.into_iter().map(|(key, value)| (key, sorted(value))).collect();
            sorted.into_iter().collect()
        }
        Value::Array(array) => array.into_iter().map(sorted).collect(),
        other => other,
    }
}
