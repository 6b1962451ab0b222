//! The ZIP archive of a workbook, and the XML files in it.

use std::{
    collections::BTreeMap,
    io::{BufReader, Cursor, Read},
    rc::Rc,
    str::FromStr,
};

use quick_xml::{
    Reader, XmlVersion,
    escape::unescape,
    events::{BytesStart, Event},
};
use zip::ZipArchive;

use super::unreadable;

/// The offsets of time and date in the two headers that an archive has for each file.
const LOCAL_TIME: usize = 10;
const CENTRAL_TIME: usize = 12;

pub(super) type Bytes = Cursor<Rc<[u8]>>;

pub(super) struct Archive(ZipArchive<Bytes>);

/// A piece of an XML file. Names are without their prefixes.
pub(super) enum Node<'a> {
    Open(&'a str, Attributes<'a>),
    Close(&'a str),
    Text(&'a str),
}

#[derive(Clone, Copy)]
pub(super) struct Attributes<'a>(&'a BytesStart<'a>);

impl Archive {
    pub(super) fn open(mut bytes: Vec<u8>) -> Result<Self, String> {
        let zip = ZipArchive::new(Cursor::new(&bytes)).map_err(unreadable)?;
        let files = (0..zip.len()).filter_map(|at| zip.by_index_data(at).ok());
        let headers: Vec<(usize, usize)> = files
            .map(|file| (file.header_start() as usize, file.central_header_start() as usize))
            .collect();
        // Some programs write different times into the two headers, which the reader rejects.
        for (local, central) in headers {
            let to = local.saturating_add(LOCAL_TIME);
            let from = central + CENTRAL_TIME;
            if to.max(from) < bytes.len().saturating_sub(4) {
                bytes.copy_within(from..from + 4, to);
            }
        }
        ZipArchive::new(Cursor::new(bytes.into())).map(Self).map_err(unreadable)
    }

    pub(super) fn bytes(&self) -> Bytes {
        Cursor::new(Rc::clone(self.0.clone().into_inner().get_ref()))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.index(name).is_some()
    }

    /// The file that lists the sheets of a workbook of Excel.
    pub(super) fn main_part(&self) -> Option<String> {
        let usual = ["xl/workbook.xml", "xl/workbook.bin"].into_iter().find(|name| self.has(name));
        usual
            .map(str::to_owned)
            .or_else(|| self.related("").ok()?.into_values().find(|name| name.contains("workbook")))
    }

    /// The files that a file refers to, by their ids.
    pub(super) fn related(&self, name: &str) -> Result<BTreeMap<String, String>, String> {
        let (folder, file) = name.split_at(name.rfind('/').map_or(0, |at| at + 1));
        let mut related = BTreeMap::new();
        self.walk(&format!("{folder}_rels/{file}.rels"), |node| {
            if let Node::Open("Relationship", it) = node
                && let (Some(id), Some(target)) = (it.get("Id"), it.get("Target"))
            {
                let absolute = target.strip_prefix('/').map(str::to_owned);
                related.insert(id, absolute.unwrap_or_else(|| format!("{folder}{target}")));
            }
        })?;
        Ok(related)
    }

    pub(super) fn content(&self, name: &str) -> Result<Vec<u8>, String> {
        let mut content = Vec::new();
        self.with_file(name, |file| file.read_to_end(&mut content).map_err(unreadable))?;
        Ok(content)
    }

    /// Calls `each` with the pieces of an XML file, in their order.
    pub(super) fn walk(&self, name: &str, mut each: impl FnMut(Node<'_>)) -> Result<(), String> {
        self.with_file(name, |file| {
            let mut reader = Reader::from_reader(BufReader::new(file));
            let mut buffer = Vec::new();
            reader.config_mut().expand_empty_elements = true;
            reader.config_mut().check_end_names = false;
            loop {
                buffer.clear();
                match reader.read_event_into(&mut buffer).map_err(unreadable)? {
                    Event::Start(it) => each(Node::Open(it.local_name().as_ref(), Attributes(&it))),
                    Event::End(it) => each(Node::Close(it.local_name().as_ref())),
                    Event::Text(it) => each(Node::Text(&it.xml10_content())),
                    Event::CData(it) => each(Node::Text(&it.xml10_content())),
                    Event::GeneralRef(it) => {
                        let entity = format!("&{};", it.xml10_content());
                        each(Node::Text(&unescape(&entity).map_err(unreadable)?));
                    }
                    Event::Eof => return Ok(()),
                    _ => {}
                }
            }
        })
    }

    fn with_file<T>(
        &self,
        name: &str,
        read: impl FnOnce(&mut dyn Read) -> Result<T, String>,
    ) -> Result<T, String> {
        let index = self.index(name).ok_or_else(|| unreadable(format!("it has no {name}")))?;
        let mut zip = self.0.clone();
        read(&mut zip.by_index(index).map_err(unreadable)?)
    }

    /// Programs differ in the case of names, and in their slashes.
    fn index(&self, name: &str) -> Option<usize> {
        let is_it = |other: &str| other.replace('\\', "/").eq_ignore_ascii_case(name);
        self.0.file_names().position(|other| other.is_ok_and(|other| is_it(&other)))
    }
}

impl Attributes<'_> {
    /// The value of an attribute. A name without a prefix matches one with any prefix.
    pub(super) fn get(self, name: &str) -> Option<String> {
        let mut all = self.0.attributes();
        let mut all = all.with_checks(false).flatten();
        let found =
            all.find(|it| it.key.as_ref() == name || it.key.local_name().as_ref() == name)?;
        Some(found.normalized_value(XmlVersion::Implicit1_0).ok()?.into_owned())
    }

    pub(super) fn parsed<T: FromStr>(self, name: &str) -> Option<T> {
        self.get(name)?.parse().ok()
    }

    pub(super) fn is_true(self, name: &str) -> bool {
        matches!(self.get(name).as_deref(), Some("1" | "true" | "TRUE"))
    }
}
