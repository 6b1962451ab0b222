//! Binary workbooks of Excel. The library has their values. Formats and hidden rows and columns are read
//! here, from the records that Microsoft's MS-XLSB describes.

use std::{collections::BTreeMap, iter, rc::Rc};

use calamine::{Reader, Sheet, XlsbError};

use super::{
    StoredCell, StoredSheet, Workbook,
    archive::{Archive, Bytes},
    formats, number_at,
    times::Epoch,
    unreadable, utf16_at,
};

const ROW: u32 = 0;
const FORMAT: u32 = 44;
const STYLE: u32 = 47;
const COLUMNS: u32 = 60;
const SHEET: u32 = 156;
const BEGIN_CELL_STYLES: u32 = 617;

const STYLES_FILE: &str = "xl/styles.bin";

pub(super) struct Xlsb {
    archive: Archive,
    values: calamine::Xlsb<Bytes>,
    /// The file of each sheet, by its name.
    files: BTreeMap<String, String>,
    /// The format of each style.
    formats: Vec<Option<Rc<str>>>,
}

impl Xlsb {
    pub(super) fn open(archive: Archive, main_part: &str) -> Result<Self, String> {
        let values = calamine::Xlsb::new(archive.bytes()).map_err(unreadable)?;
        let text = |data: &[u8], at: usize| utf16_at(data, at + 4, number_at::<4>(data, at));
        let related = archive.related(main_part)?;
        let mut files = BTreeMap::new();
        for (_, data) in records(&archive.content(main_part)?).filter(|(kind, _)| *kind == SHEET) {
            let id = text(data, 8);
            let name = text(data, 12 + 2 * id.len());
            files.extend(related.get(&id).map(|file| (name, file.clone())));
        }
        let mut codes = BTreeMap::new();
        let mut styles = Vec::new();
        if archive.has(STYLES_FILE) {
            for (kind, data) in records(&archive.content(STYLES_FILE)?) {
                match kind {
                    FORMAT => drop(codes.insert(number_at::<2>(data, 0), text(data, 2).into())),
                    // The named styles come first.
                    BEGIN_CELL_STYLES => styles.clear(),
                    STYLE => styles.push(number_at::<2>(data, 2)),
                    _ => {}
                }
            }
        }
        Ok(Self { archive, values, files, formats: formats::of_styles(&styles, &codes) })
    }

    fn read_values(&mut self, name: &str) -> Result<StoredSheet, XlsbError> {
        let mut sheet = StoredSheet {
            merged: self.values.merge_cells_by_sheet_name(name)?,
            epoch: if self.values.has_1904_epoch() { Epoch::Of1904 } else { Epoch::Of1900 },
            ..StoredSheet::default()
        };
        let mut reader = self.values.worksheet_cells_reader(name)?;
        while let Some(cell) = reader.next_cell()? {
            let data = cell.get_value().clone().into();
            sheet.insert(cell.get_position(), StoredCell { data, ..StoredCell::default() });
        }
        Ok(sheet)
    }
}

impl Workbook for Xlsb {
    fn sheets(&self) -> Vec<Sheet> {
        self.values.sheets_metadata().to_vec()
    }

    fn read(&mut self, name: &str) -> Result<StoredSheet, String> {
        let mut sheet = self.read_values(name).map_err(unreadable)?;
        let file = self.files.get(name).ok_or_else(|| unreadable("a sheet has no file"))?;
        let mut row = 0;
        let mut column = 0_u32;
        for (kind, data) in records(&self.archive.content(file)?) {
            let first = number_at::<4>(data, 0);
            let mut style = None;
            match kind {
                ROW => {
                    (row, column) = (first, u32::MAX);
                    sheet.hidden_rows.extend((number_at::<1>(data, 11) & 0x10 != 0).then_some(row));
                }
                // Cells, of which the last four are formulas.
                1..=11 => (column, style) = (first, Some(number_at::<3>(data, 4))),
                // Cells that follow their neighbour.
                12..=18 => (column, style) = (column.wrapping_add(1), Some(first & 0xff_ffff)),
                COLUMNS if number_at::<1>(data, 16) & 1 != 0 => {
                    sheet.hidden_columns.push(first..=number_at::<4>(data, 4));
                }
                _ => {}
            }
            if let Some((style, cell)) = style.zip(sheet.cells.get_mut(&(row, column))) {
                cell.format = self.formats.get(style as usize).cloned().flatten();
                cell.is_formula = (8..=11).contains(&kind);
            }
        }
        Ok(sheet)
    }
}

/// The kind and data of each record.
fn records(mut bytes: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    iter::from_fn(move || {
        let kind = variable_number(&mut bytes)?;
        let size = variable_number(&mut bytes)?;
        Some((kind, bytes.split_off(..size as usize)?))
    })
}

/// Takes a number that has seven bits in each of at most four bytes.
fn variable_number(bytes: &mut &[u8]) -> Option<u32> {
    let length = 1 + bytes.iter().take(4).position(|byte| *byte < 0x80)?;
    let taken = bytes.split_off(..length)?;
    Some(taken.iter().rev().fold(0, |number, byte| number << 7 | u32::from(byte & 0x7f)))
}
