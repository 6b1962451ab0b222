//! Tests of the generated dashboards: the files are up to date, and their content is complete.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::{collections::BTreeSet, fs, path::PathBuf};

use cairn_dashboards::boards;
use serde_json::Value;

/// The dashboards are written to both folders; the second is part of the chart.
const FOLDERS: [&str; 2] = ["dashboards", "charts/cairn-operator/files/dashboards"];

#[test]
fn the_dashboard_files_are_up_to_date() {
    for folder in FOLDERS {
        for board in boards::all() {
            let path = root().join(folder).join(format!("{}.json", board.uid));
            cairn_testing::assert_golden(&path, &board.json());
        }
        let files = fs::read_dir(root().join(folder)).unwrap().map(|entry| entry.unwrap().path());
        let json = files.filter(|path| path.extension().is_some_and(|end| end == "json"));
        assert_eq!(json.count(), boards::all().len(), "{folder} has a file that is not generated");
    }
}

#[test]
fn a_dashboard_can_be_imported_anywhere() {
    let mut uids = BTreeSet::new();
    for board in read() {
        assert!(board["id"].is_null(), "the id belongs to one installation of Grafana");
        let uid = board["uid"].as_str().unwrap().to_owned();
        assert!(uid.len() <= 40 && uids.insert(uid.clone()), "{uid}");
        assert!(board["schemaVersion"].as_u64().unwrap() >= 39);
        assert_eq!(board["timezone"], "browser");
        assert_eq!(board["links"].as_array().unwrap().len(), 2, "to the two others");
    }
}

#[test]
fn links_lead_to_existing_dashboards() {
    let boards = read();
    let text = boards.iter().map(Value::to_string).collect::<String>();
    let uids: BTreeSet<_> = boards.iter().map(|board| board["uid"].as_str().unwrap()).collect();
    for link in text.split("\"/d/").skip(1) {
        let end = link.find(['?', '/', '"']).unwrap();
        assert!(uids.contains(&link[..end]), "/d/{link:.40}");
    }
}

#[test]
fn panels_are_on_the_grid_and_do_not_overlap() {
    for board in read() {
        let mut taken = BTreeSet::new();
        let mut ids = BTreeSet::new();
        // Collapsed rows are placed when they are expanded.
        for panel in board["panels"].as_array().unwrap() {
            let at = &panel["gridPos"];
            let title = &panel["title"];
            let [x, y, w, h] = ["x", "y", "w", "h"].map(|name| at[name].as_u64().unwrap());
            assert!(x + w <= 24, "{title} leaves the grid");
            for cell in (x..x + w).flat_map(|x| (y..y + h).map(move |y| (x, y))) {
                assert!(taken.insert(cell), "{title} overlaps another panel at {cell:?}");
            }
        }
        for panel in panels(&board) {
            assert!(
                ids.insert(panel["id"].as_u64().unwrap()),
                "{} has the id of another panel",
                panel["title"]
            );
        }
    }
}

#[test]
fn every_panel_has_a_description() {
    for board in read() {
        let mut titles = BTreeSet::new();
        for panel in panels(&board).into_iter().filter(|panel| panel["type"] != "row") {
            let title = panel["title"].as_str().unwrap();
            assert!(titles.insert(title), "{} has two panels `{title}`", board["uid"]);
            let description = panel["description"].as_str().unwrap();
            assert!(
                (60..=420).contains(&description.len()),
                "{title}: {} letters",
                description.len()
            );
            assert!(
                description.ends_with('.') && !description.contains("  "),
                "{title}: {description}"
            );
            assert!(!panel["fieldConfig"]["defaults"]["unit"].is_null(), "{title} has no unit");
            assert!(!panel["targets"].as_array().unwrap().is_empty(), "{title} has no query");
        }
    }
}

/// Pods are replaced, and exist only on Kubernetes.
#[test]
fn validators_are_distinguished_by_name() {
    for board in read() {
        for panel in panels(&board) {
            for target in panel["targets"].as_array().into_iter().flatten() {
                let query = format!("{} {}", target["expr"], target["legendFormat"]);
                let words = query.split(|c: char| !c.is_alphanumeric() && c != '_');
                assert!(words.into_iter().all(|word| word != "pod"), "{query}");
            }
        }
    }
}

fn panels(board: &Value) -> Vec<&Value> {
    let above = board["panels"].as_array().unwrap();
    above
        .iter()
        .flat_map(|panel| {
            std::iter::once(panel).chain(panel["panels"].as_array().into_iter().flatten())
        })
        .collect()
}

fn read() -> Vec<Value> {
    boards::all().iter().map(|board| serde_json::from_str(&board.json()).unwrap()).collect()
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}
