//! Compares the documentation with the repository: links, paths, commands, keys, error codes and words.

mod cli;
mod commands;
mod configuration;
mod errors;
mod help;
mod links;
mod markdown;
mod words;

use std::{
    fs,
    path::{Path, PathBuf},
};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The path and text of every file in the repository with one of these extensions.
fn sources(extensions: &[&str]) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut folders = vec![root()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).expect("the folder is readable") {
            let path = entry.expect("the entry is readable").path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if path.is_dir() {
                let generated = ["target", "node_modules"].contains(&name.as_str());
                if !generated && !path.is_symlink() && !name.starts_with('.') {
                    folders.push(path);
                }
            } else if extensions.iter().any(|end| path.extension().is_some_and(|it| it == *end)) {
                let below = path.strip_prefix(root()).expect("it is below the root");
                let text = fs::read_to_string(&path).expect("the file is UTF-8");
                found.push((below.display().to_string(), text));
            }
        }
    }
    found.sort();
    found
}
