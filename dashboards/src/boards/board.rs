//! The model of a dashboard: rows, panels and queries.

use super::promql::{SILENT, only_validators, with_live_rates, with_scope, without_gateways};

/// One dashboard.
#[derive(Debug)]
pub struct Dashboard {
    /// Identifies the dashboard in links and bookmarks.
    pub uid: &'static str,
    /// The title that Grafana shows.
    pub title: &'static str,
    pub(super) description: &'static str,
    /// The drop-down lists above the panels.
    pub(super) variables: Vec<Variable>,
    /// Shown in every time series panel.
    pub(super) annotations: Vec<Annotation>,
    /// From top to bottom.
    pub(super) rows: Vec<Row>,
    /// Label matchers for the selected variables. They replace `@` in expressions.
    scope: &'static str,
}

/// A drop-down list with the values of a label.
#[derive(Debug)]
pub(super) struct Variable {
    pub(super) name: &'static str,
    pub(super) label: &'static str,
    pub(super) query: &'static str,
    /// Whether several values, or all, can be selected.
    pub(super) multi: bool,
}

/// Points in time that are marked in every panel.
#[derive(Debug)]
pub(super) struct Annotation {
    pub(super) name: &'static str,
    pub(super) colour: &'static str,
    pub(super) expression: String,
    /// Names only labels that every series has: Grafana shows the name of a label that is missing.
    pub(super) text: &'static str,
    /// Whether the value is the time to mark, in milliseconds. Otherwise, the times at which the
    /// expression has a value are marked.
    pub(super) value_is_time: bool,
    empty_reason: &'static str,
}

/// Panels under a common heading.
#[derive(Debug)]
pub struct Row {
    pub(super) title: &'static str,
    pub(super) panels: Vec<Panel>,
    /// Whether the panels are hidden until the heading is clicked.
    pub(super) collapsed: bool,
}

/// The visualization of a panel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The value at the end of the time range, as a number.
    Stat,
    /// A time series.
    Lines,
    /// A stacked time series.
    Stack,
    /// A state timeline.
    States,
    /// The buckets of a histogram over time.
    Heatmap,
    /// The values at the end of the time range: a column for each query.
    Table,
}

/// One panel.
#[derive(Debug)]
pub struct Panel {
    /// The title that Grafana shows.
    pub title: &'static str,
    pub(super) description: &'static str,
    pub(super) unit: Unit,
    pub(super) kind: Kind,
    pub(super) queries: Vec<Query>,
    pub(super) width: u32,
    pub(super) height: u32,
    pub(super) thresholds: Vec<Threshold>,
    pub(super) mappings: Vec<ValueMapping>,
    pub(super) min: Option<f64>,
    pub(super) max: Option<f64>,
    pub(super) keys: Vec<KeyColumn>,
}

/// A Prometheus query of a panel.
#[derive(Debug)]
pub struct Query {
    /// The name of the line, or the heading of the table column.
    pub(super) legend: &'static str,
    /// PromQL, with variables of Grafana.
    pub expression: String,
    /// Why the result of a healthy system may be empty. `None`: it never is.
    pub empty_reason: Option<&'static str>,
    pub(super) unit: Option<Unit>,
    pub(super) thresholds: Vec<Threshold>,
    pub(super) mappings: Vec<ValueMapping>,
    pub(super) colour: Option<&'static str>,
    pub(super) dashed: bool,
    /// The label whose value a table column shows instead of the number.
    pub(super) shown_label: Option<&'static str>,
}

/// A table column with a label that identifies the rows.
#[derive(Debug)]
pub(super) struct KeyColumn {
    pub(super) label: &'static str,
    pub(super) heading: &'static str,
    /// Title and URL.
    pub(super) link: Option<(&'static str, &'static str)>,
}

/// The lowest value that has this colour. `None`: minus infinity.
pub(super) type Threshold = (Option<f64>, &'static str);

/// A value, and the text and colour that are shown for it.
pub(super) type ValueMapping = (i32, &'static str, &'static str);

/// Thresholds where higher is worse: green, then orange, then red.
pub(super) fn rising(orange: f64, red: f64) -> Vec<Threshold> {
    vec![(None, "green"), (Some(orange), "orange"), (Some(red), "red")]
}

/// Thresholds where lower is worse: red, then orange, then green.
pub(super) fn falling(orange: f64, green: f64) -> Vec<Threshold> {
    vec![(None, "red"), (Some(orange), "orange"), (Some(green), "green")]
}

pub(super) const NO_ANSWER: ValueMapping = (SILENT, "no answer", "dark-red");

pub(super) const YES_OR_NO: [ValueMapping; 2] = [(0, "no", "red"), (1, "yes", "green")];

/// The unit of the values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// A count, abbreviated to thousands and millions.
    Count,
    /// A count with all its digits.
    Exact,
    Seconds,
    Bytes,
    BytesPerSecond,
    PerSecond,
    RequestsPerSecond,
    /// A ratio between 0 and 1, shown as a percentage.
    Ratio,
}

impl Unit {
    /// The identifier that Grafana has for the unit.
    pub(super) fn id(self) -> &'static str {
        match self {
            Self::Count => "short",
            Self::Exact => "locale",
            Self::Seconds => "s",
            Self::Bytes => "bytes",
            Self::BytesPerSecond => "binBps",
            Self::PerSecond => "cps",
            Self::RequestsPerSecond => "reqps",
            Self::Ratio => "percentunit",
        }
    }
}

impl Dashboard {
    /// An empty dashboard. `scope` replaces `@` in expressions.
    pub(super) fn new(
        uid: &'static str,
        title: &'static str,
        description: &'static str,
        scope: &'static str,
    ) -> Self {
        let variables = vec![];
        let annotations = vec![];
        let rows = vec![];
        Self { uid, title, description, variables, annotations, rows, scope }
    }

    /// Adds a variable of which one value is selected.
    pub(super) fn variable(
        mut self,
        name: &'static str,
        label: &'static str,
        query: &'static str,
    ) -> Self {
        self.variables.push(Variable { name, label, query, multi: false });
        self
    }

    /// Adds a variable of which several values, or all, can be selected.
    pub(super) fn multi_variable(
        mut self,
        name: &'static str,
        label: &'static str,
        query: &'static str,
    ) -> Self {
        self.variables.push(Variable { name, label, query, multi: true });
        self
    }

    pub(super) fn annotation(mut self, annotation: Annotation) -> Self {
        let expression = with_scope(&annotation.expression, self.scope);
        self.annotations.push(Annotation { expression, ..annotation });
        self
    }

    pub(super) fn row(mut self, mut row: Row) -> Self {
        for query in row.panels.iter_mut().flat_map(|panel| &mut panel.queries) {
            query.expression = with_scope(&with_live_rates(&query.expression), self.scope);
        }
        self.rows.push(row);
        self
    }

    /// All queries: the title of the panel or annotation, the expression, and why the result may be
    /// empty.
    pub fn queries(&self) -> impl Iterator<Item = (&'static str, &str, Option<&'static str>)> {
        let panels = self.rows.iter().flat_map(|row| &row.panels);
        let queries = panels.flat_map(|panel| {
            panel.queries.iter().map(|q| (panel.title, q.expression.as_str(), q.empty_reason))
        });
        let annotations =
            self.annotations.iter().map(|a| (a.name, a.expression.as_str(), Some(a.empty_reason)));
        queries.chain(annotations)
    }
}

impl Annotation {
    /// Marks the times at which the expression has a value.
    pub(super) fn while_present(
        name: &'static str,
        colour: &'static str,
        expression: &str,
        text: &'static str,
    ) -> Self {
        let expression = expression.to_owned();
        let empty_reason = "only while an alert fires";
        Self { name, colour, expression, text, value_is_time: false, empty_reason }
    }

    /// Marks the times that are the values of the expression, in milliseconds.
    pub(super) fn at_value(
        name: &'static str,
        colour: &'static str,
        expression: &str,
        text: &'static str,
    ) -> Self {
        let expression = expression.to_owned();
        let empty_reason = "";
        Self { name, colour, expression, text, value_is_time: true, empty_reason }
    }
}

impl Row {
    pub(super) fn new(title: &'static str, panels: Vec<Panel>) -> Self {
        Self { title, panels, collapsed: false }
    }

    /// A row that is hidden until its heading is clicked, because not every cluster has its data.
    pub(super) fn collapsed(title: &'static str, panels: Vec<Panel>) -> Self {
        Self { title, panels, collapsed: true }
    }

    pub(super) fn without_observers(self) -> Self {
        Self { panels: self.panels.into_iter().map(Panel::without_observers).collect(), ..self }
    }

    pub(super) fn without_gateways(mut self) -> Self {
        for query in self.panels.iter_mut().flat_map(|panel| &mut panel.queries) {
            query.expression = without_gateways(&query.expression);
        }
        self
    }
}

impl Panel {
    fn new(
        kind: Kind,
        (width, height): (u32, u32),
        title: &'static str,
        unit: Unit,
        description: &'static str,
    ) -> Self {
        Self {
            title,
            description,
            unit,
            kind,
            queries: vec![],
            width,
            height,
            thresholds: vec![],
            mappings: vec![],
            min: None,
            max: None,
            keys: vec![],
        }
    }

    /// A number. `description` says what it means, and what to do about a bad value.
    pub(super) fn stat(title: &'static str, unit: Unit, description: &'static str) -> Self {
        Self::new(Kind::Stat, (3, 4), title, unit, description)
    }

    /// A time series whose axis begins at 0.
    pub(super) fn lines(title: &'static str, unit: Unit, description: &'static str) -> Self {
        Self::new(Kind::Lines, (8, 7), title, unit, description).min(0.0)
    }

    /// A stacked time series: the parts of a total.
    pub(super) fn stack(title: &'static str, unit: Unit, description: &'static str) -> Self {
        Self::new(Kind::Stack, (8, 7), title, unit, description).min(0.0)
    }

    /// A timeline of states.
    pub(super) fn states(
        title: &'static str,
        mappings: &[ValueMapping],
        description: &'static str,
    ) -> Self {
        Self::new(Kind::States, (8, 7), title, Unit::Count, description).mappings(mappings)
    }

    /// The buckets of a histogram over time.
    pub(super) fn heatmap(title: &'static str, unit: Unit, description: &'static str) -> Self {
        Self::new(Kind::Heatmap, (12, 8), title, unit, description)
    }

    /// A table with a row for each value of the key columns, and a column for each query.
    pub(super) fn table(title: &'static str, description: &'static str) -> Self {
        Self::new(Kind::Table, (24, 8), title, Unit::Count, description)
    }

    pub(super) fn sized(mut self, width: u32, height: u32) -> Self {
        (self.width, self.height) = (width, height);
        self
    }

    pub(super) fn add(mut self, query: Query) -> Self {
        self.queries.push(query);
        self
    }

    /// Restricts the queries that were added to validators.
    pub(super) fn without_observers(mut self) -> Self {
        for query in &mut self.queries {
            query.expression = only_validators(&query.expression);
        }
        self
    }

    /// Adds a query without options.
    pub(super) fn query(self, legend: &'static str, expression: impl Into<String>) -> Self {
        self.add(Query::new(legend, expression))
    }

    pub(super) fn thresholds(mut self, thresholds: Vec<Threshold>) -> Self {
        self.thresholds = thresholds;
        self
    }

    pub(super) fn mappings(mut self, mappings: &[ValueMapping]) -> Self {
        self.mappings.extend(mappings);
        self
    }

    pub(super) fn min(mut self, min: f64) -> Self {
        self.min = Some(min);
        self
    }

    pub(super) fn max(mut self, max: f64) -> Self {
        self.max = Some(max);
        self
    }

    /// Adds a key column to a table.
    pub(super) fn key(mut self, label: &'static str, heading: &'static str) -> Self {
        self.keys.push(KeyColumn { label, heading, link: None });
        self
    }

    /// Adds a key column whose values are links, given by title and URL.
    pub(super) fn key_with_link(
        mut self,
        label: &'static str,
        heading: &'static str,
        link: (&'static str, &'static str),
    ) -> Self {
        self.keys.push(KeyColumn { label, heading, link: Some(link) });
        self
    }
}

impl Query {
    pub(super) fn new(legend: &'static str, expression: impl Into<String>) -> Self {
        Self {
            legend,
            expression: expression.into(),
            empty_reason: None,
            unit: None,
            thresholds: vec![],
            mappings: vec![],
            colour: None,
            dashed: false,
            shown_label: None,
        }
    }

    /// The result of a healthy system may be empty, for this reason.
    pub(super) fn may_be_empty(mut self, reason: &'static str) -> Self {
        self.empty_reason = Some(reason);
        self
    }

    pub(super) fn unit(mut self, unit: Unit) -> Self {
        self.unit = Some(unit);
        self
    }

    pub(super) fn thresholds(mut self, thresholds: Vec<Threshold>) -> Self {
        self.thresholds = thresholds;
        self
    }

    pub(super) fn mappings(mut self, mappings: &[ValueMapping]) -> Self {
        self.mappings.extend(mappings);
        self
    }

    pub(super) fn colour(mut self, colour: &'static str) -> Self {
        self.colour = Some(colour);
        self
    }

    /// A dashed line, for an expected value or a limit.
    pub(super) fn dashed(mut self) -> Self {
        self.dashed = true;
        self
    }

    /// The table column shows the value of this label instead of the number.
    pub(super) fn show_label(mut self, label: &'static str) -> Self {
        self.shown_label = Some(label);
        self
    }
}

/// Reasons for an empty result.
pub(super) const AFTER_ERRORS: &str = "only after an error";
pub(super) const WITH_TIKV: &str = "only with TiKV";
