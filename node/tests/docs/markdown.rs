//! The parts of Markdown that the tests need.

/// A fenced block of code: its language, and its lines.
pub(crate) struct Fence<'a> {
    pub(crate) language: &'a str,
    pub(crate) lines: Vec<&'a str>,
}

/// A parsed document.
pub(crate) struct Page<'a> {
    /// The text outside of code blocks and code spans.
    pub(crate) prose: String,
    /// The code spans, without backticks.
    pub(crate) spans: Vec<String>,
    pub(crate) fences: Vec<Fence<'a>>,
    /// The anchors of the headings, as GitHub generates them.
    pub(crate) anchors: Vec<String>,
}

pub(crate) fn read(text: &str) -> Page<'_> {
    let mut page =
        Page { prose: String::new(), spans: Vec::new(), fences: Vec::new(), anchors: Vec::new() };
    let mut paragraph = String::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if let Some(language) = line.trim_start().strip_prefix("```") {
            page.end_paragraph(&mut paragraph);
            let inside = lines.by_ref().take_while(|line| !line.trim_start().starts_with("```"));
            page.fences.push(Fence { language, lines: inside.collect() });
        } else if line.trim().is_empty() {
            page.end_paragraph(&mut paragraph);
        } else {
            if let Some(heading) = heading(line) {
                page.add_anchor(heading);
            }
            paragraph.push_str(line);
            paragraph.push('\n');
        }
    }
    page.end_paragraph(&mut paragraph);
    page
}

impl Page<'_> {
    /// Separates code spans from text. A span may continue on the next line.
    fn end_paragraph(&mut self, paragraph: &mut String) {
        for (at, part) in paragraph.split('`').enumerate() {
            if at % 2 == 0 {
                self.prose.push_str(part);
            } else {
                self.spans.push(part.replace('\n', " "));
            }
        }
        self.prose.push('\n');
        paragraph.clear();
    }

    fn add_anchor(&mut self, heading: &str) {
        let kept = |c: &char| c.is_alphanumeric() || [' ', '-', '_'].contains(c);
        let anchor: String = without_targets(heading).chars().filter(kept).collect();
        let anchor = anchor.to_lowercase().replace(' ', "-");
        let same = self.anchors.iter().filter(|known| **known == anchor).count();
        self.anchors.push(if same == 0 { anchor } else { format!("{anchor}-{same}") });
    }
}

/// Markdown for a page of `docs/reference` from the text of a help: flags become code, and paths of pages links.
pub(crate) fn from_help(text: &str) -> String {
    let marked = |token: &str| {
        let word =
            token.trim_start_matches('(').trim_end_matches([' ', '\n', '.', ',', ';', ':', ')']);
        let is_code = word.starts_with("--") || word.contains(['_', '*', '<', '\\', '$', '~', '[']);
        match word.strip_prefix("docs/") {
            Some(page) => token.replace(word, &format!("[{page}](../{page})")),
            None if is_code => token.replace(word, &format!("`{word}`")),
            None => token.to_owned(),
        }
    };
    let parts = text.split('`').enumerate().map(|(at, part)| match at % 2 {
        0 => part.split_inclusive([' ', '\n']).map(marked).collect(),
        _ => format!("`{part}`"),
    });
    parts.collect()
}

fn heading(line: &str) -> Option<&str> {
    let text = line.trim_start_matches('#');
    let level = line.len() - text.len();
    text.strip_prefix(' ').filter(|_| (1..=6).contains(&level)).map(str::trim)
}

/// `[text](target)` becomes `[text]`.
fn without_targets(text: &str) -> String {
    let mut parts = text.split("](");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |before, part| before + part.split_once(')').map_or(part, |(_, rest)| rest))
}

#[test]
fn a_page_is_taken_apart() {
    let text = "# A `b_c`: [d](e)!\n\nSee `cairn\ntop` and [f](g.md).\n\n```console\n$ h\n```\n# A b_c d\n";
    let page = read(text);
    assert_eq!(page.anchors, ["a-b_c-d", "a-b_c-d-1"]);
    assert_eq!(page.spans, ["b_c", "cairn top"]);
    assert!(page.prose.contains("[f](g.md)") && !page.prose.contains("top"));
    assert_eq!((page.fences[0].language, &*page.fences[0].lines), ("console", &["$ h"][..]));
}
