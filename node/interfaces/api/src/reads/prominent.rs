//! Chooses the statements that the explorer and the command show first, so that many of one kind hide no other.

/// Maximum number of classes. Each costs two searches.
const CLASSES_MAX: usize = 16;

/// The number of a class's newest statements that are shown beside its oldest.
const NEWEST_PER_CLASS: usize = 4;

const CLASS_PATH: &str = r#"metadata."$cairn".class.name"#;

/// A search among the statements in force about one subject.
#[derive(Debug)]
pub struct Search<'a> {
    /// A filter in the syntax of API v2.
    pub filter: &'a str,
    /// Reverses the order of the chain.
    pub newest_first: bool,
    /// Maximum number of statements.
    pub most: usize,
}

/// Some statements in force of each class.
#[derive(Debug)]
pub struct Prominent<T> {
    /// The name of each class, with its newest statements and then its oldest. Classes with few statements are first.
    pub classes: Vec<(String, Vec<T>)>,
    /// Whether there are no further classes.
    pub is_complete: bool,
}

impl<T> Default for Prominent<T> {
    fn default() -> Self {
        Self { classes: Vec::new(), is_complete: true }
    }
}

impl<T> Prominent<T> {
    /// Finds the classes in the order of their oldest statements, so that statements of new classes cannot push an
    /// earlier class beyond the limit. `search` returns `None` if it has to give up.
    pub fn find<E>(
        class_of: fn(&T) -> String,
        search: impl Fn(Search<'_>) -> Result<Option<Vec<T>>, E>,
    ) -> Result<Self, E> {
        Self::find_by(CLASS_PATH, class_of, search)
    }

    /// Works like [`Prominent::find`] for statements that name their class at another `path`, as a freeze does.
    pub fn find_by<E>(
        path: &str,
        class_of: fn(&T) -> String,
        search: impl Fn(Search<'_>) -> Result<Option<Vec<T>>, E>,
    ) -> Result<Self, E> {
        let mut other_classes = format!("exists {path}");
        let mut classes = Vec::new();
        let is_complete = loop {
            let oldest_search = Search { filter: &other_classes, newest_first: false, most: 1 };
            let Some(mut matches) = search(oldest_search)? else { break false };
            let Some(oldest) = matches.pop() else { break true };
            // The limit is checked after the search, so that exactly this many classes count as complete.
            if classes.len() == CLASSES_MAX {
                break false;
            }
            let class = class_of(&oldest);
            // The name of a class has only letters, digits, `-` and `_`, so it needs no escaping.
            let filter = format!(r#"{path} = "{class}""#);
            let newest =
                search(Search { filter: &filter, newest_first: true, most: NEWEST_PER_CLASS + 1 })?;
            // If the search has given up, the class is shown with its oldest statement alone.
            let mut statements = newest.unwrap_or_default();
            // The search has asked for one statement more than is shown. Its last result is either the oldest or
            // surplus, so the oldest replaces it in both cases.
            statements.pop();
            statements.push(oldest);
            classes.push((class, statements));
            other_classes = format!("{other_classes} and not {filter}");
        };
        classes.sort_by_key(|(_, statements)| statements.len());
        Ok(Self { classes, is_complete })
    }

    /// The statements of all classes.
    pub fn statements(&self) -> impl Iterator<Item = &T> {
        self.classes.iter().flat_map(|(_, statements)| statements)
    }
}
