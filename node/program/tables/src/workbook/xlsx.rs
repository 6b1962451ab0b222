//! Workbooks of Excel in XML. The library has no hidden rows and columns, so those are read here.

use std::{collections::BTreeMap, rc::Rc};

use calamine::{Reader, Sheet, XlsxError};

use super::{
    StoredCell, StoredSheet, Workbook,
    archive::{Archive, Attributes, Bytes, Node},
    link_of_formula,
    times::Epoch,
    unreadable,
};

pub(super) struct Xlsx {
    archive: Archive,
    values: calamine::Xlsx<Bytes>,
    /// The file of each sheet, by its name.
    files: BTreeMap<String, String>,
    epoch: Epoch,
    may_lack_results: bool,
}

impl Xlsx {
    pub(super) fn open(archive: Archive, main_part: &str) -> Result<Self, String> {
        let values = calamine::Xlsx::new(archive.bytes()).map_err(unreadable)?;
        let related = archive.related(main_part)?;
        let mut files = BTreeMap::new();
        let mut may_lack_results = true;
        let mut is_build_4505 = false;
        archive.walk(main_part, |node| match node {
            Node::Open("sheet", it) => {
                let file = it.get("id").and_then(|id| related.get(&id).cloned());
                files.extend(it.get("name").zip(file));
            }
            Node::Open("calcPr", it) => may_lack_results = it.is_true("fullCalcOnLoad"),
            Node::Open("fileVersion", it) => is_build_4505 = it.parsed("rupBuild") == Some(4505),
            _ => {}
        })?;
        let epoch = match values.has_1904_epoch() {
            true => Epoch::Of1904,
            // XlsxWriter names this build of Excel, and asks for a recalculation.
            false if is_build_4505 && may_lack_results => Epoch::OnlyFrom1900,
            false => Epoch::Of1900,
        };
        Ok(Self { archive, values, files, epoch, may_lack_results })
    }

    fn read_values(&mut self, name: &str, sheet: &mut StoredSheet) -> Result<(), XlsxError> {
        let mut reader = self.values.worksheet_cells_reader(name)?;
        let formats = reader.styles().iter().map(|style| style.number_format.as_ref());
        let formats: Vec<Option<Rc<str>>> =
            formats.map(|format| Some(format?.format_code.as_str().into())).collect();
        while let Some((cell, style)) = reader.next_cell_with_style_id()? {
            let data = cell.get_value().clone().into();
            let format = formats.get(style).cloned();
            let stored = StoredCell { data, format: format.flatten(), ..StoredCell::default() };
            sheet.insert(cell.get_position(), stored);
        }
        Ok(())
    }

    fn read_formulas(&mut self, name: &str, sheet: &mut StoredSheet) -> Result<(), XlsxError> {
        let mut reader = self.values.worksheet_cells_reader(name)?;
        while let Some(cell) = reader.next_cell_with_formula()? {
            let Some(formula) = cell.formula.filter(|it| !it.is_empty()) else { continue };
            let stored = sheet.cells.entry(cell.pos).or_default();
            stored.data = cell.value.into();
            (stored.is_formula, stored.link) = (true, link_of_formula(&formula));
        }
        Ok(())
    }
}

impl Workbook for Xlsx {
    fn sheets(&self) -> Vec<Sheet> {
        self.values.sheets_metadata().to_vec()
    }

    fn read(&mut self, name: &str) -> Result<StoredSheet, String> {
        let epoch = self.epoch;
        let may_lack_results = self.may_lack_results;
        let mut sheet = StoredSheet { epoch, may_lack_results, ..StoredSheet::default() };
        let file = self.files.get(name).ok_or_else(|| unreadable("a sheet has no file"))?;
        let mut row = 0;
        let mut has_formulas = false;
        let mut has_merges = false;
        let mut has_links = false;
        let is_hidden =
            |it: Attributes<'_>, size| it.is_true("hidden") || it.parsed(size) == Some(0.0);
        self.archive.walk(file, |node| match node {
            Node::Open("row", it) => {
                row = it.parsed("r").unwrap_or(u32::saturating_add(row, 1));
                sheet.hidden_rows.extend(row.checked_sub(1).filter(|_| is_hidden(it, "ht")));
            }
            Node::Open("col", it) if is_hidden(it, "width") => {
                let column = |name| it.parsed(name).unwrap_or(1_u32).saturating_sub(1);
                sheet.hidden_columns.push(column("min")..=column("max"));
            }
            Node::Open("f", _) => has_formulas = true,
            Node::Open("mergeCell", _) => has_merges = true,
            Node::Open("hyperlink", _) => has_links = true,
            _ => {}
        })?;
        self.read_values(name, &mut sheet).map_err(unreadable)?;
        // Each of these reads the file once more.
        if has_formulas {
            self.read_formulas(name, &mut sheet).map_err(unreadable)?;
        }
        if has_merges {
            sheet.merged = self.values.merge_cells_by_sheet_name(name).map_err(unreadable)?;
        }
        if has_links {
            for link in self.values.hyperlinks_by_sheet_name(name).map_err(unreadable)? {
                let Some(target) = link.target else { continue };
                let place = link.location.map(|place| format!("#{place}")).unwrap_or_default();
                sheet.link(link.range, &format!("{target}{place}"));
            }
        }
        Ok(sheet)
    }
}
