//! Chooses the statements that the explorer and the command show first, so that many of one kind hide no other.

/// The most classes. Each costs two searches.
const CLASSES_MAX: usize = 16;

/// The newest statements of a class that are shown beside its oldest.
const NEWEST: usize = 4;

const CLASS: &str = r#"metadata."$cairn".class.name"#;

/// A search among the statements in force about one subject.
#[derive(Debug)]
pub struct Search<'a> {
    /// The condition.
    pub filter: &'a str,
    /// Reverses the order of the chain.
    pub newest_first: bool,
    /// The maximum number.
    pub most: usize,
}

/// Some statements in force of each class.
#[derive(Debug)]
pub struct Prominent<T> {
    /// Each class with its newest statements and its oldest, in this order. Classes with few are first.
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
    /// Takes the classes in the order of their first statements, so that later ones displace none. `search`
    /// returns `None` if it has to give up.
    pub fn find<E>(
        class_of: fn(&T) -> String,
        search: impl Fn(Search<'_>) -> Result<Option<Vec<T>>, E>,
    ) -> Result<Self, E> {
        Self::find_by(CLASS, class_of, search)
    }

    /// The same for statements that name their class at another path, as a freeze does.
    pub fn find_by<E>(
        path: &str,
        class_of: fn(&T) -> String,
        search: impl Fn(Search<'_>) -> Result<Option<Vec<T>>, E>,
    ) -> Result<Self, E> {
        let mut unseen = format!("exists {path}");
        let mut classes = Vec::new();
        let is_complete = loop {
            let found = search(Search { filter: &unseen, newest_first: false, most: 1 })?;
            let Some(mut found) = found else { break false };
            let Some(oldest) = found.pop() else { break true };
            if classes.len() == CLASSES_MAX {
                break false;
            }
            let class = class_of(&oldest);
            let filter = format!(r#"{path} = "{class}""#);
            let newest = search(Search { filter: &filter, newest_first: true, most: NEWEST + 1 })?;
            let mut statements = newest.unwrap_or_default();
            // The last one is the oldest, or makes room for it.
            statements.pop();
            statements.push(oldest);
            classes.push((class, statements));
            unseen = format!("{unseen} and not {filter}");
        };
        classes.sort_by_key(|(_, statements)| statements.len());
        Ok(Self { classes, is_complete })
    }

    /// Those of all classes.
    pub fn statements(&self) -> impl Iterator<Item = &T> {
        self.classes.iter().flat_map(|(_, statements)| statements)
    }
}
