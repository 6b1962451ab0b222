//! PostgreSQL's binary formats. Rows are kept as COPY takes them, and can be turned into one array for each column.

use bytes::{BufMut, Bytes, BytesMut};
use cairn_ledger::{
    ids::{BlockId, ChainId, Hash, Height, PublicKey, TransactionId},
    json::{self, Spelling, Value},
};
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};

use crate::sql::tables::{ColumnType, Table};

/// Signature, flags and the length of an extension.
const COPY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// Rows of one table.
pub(crate) struct TableRows {
    pub(crate) table: &'static Table,
    pub(crate) count: u32,
    bytes: Vec<u8>,
}

impl TableRows {
    pub(crate) fn new(table: &'static Table) -> Self {
        Self { table, count: 0, bytes: COPY_HEADER.to_vec() }
    }

    pub(crate) fn push(&mut self, fields: &[&dyn Field]) {
        assert_eq!(fields.len(), self.table.columns.len(), "a row of {}", self.table.name);
        self.bytes.put_u16(fields.len() as u16);
        fields.iter().for_each(|field| field.write(&mut self.bytes));
        self.count += 1;
    }

    /// The input of `COPY ... (FORMAT binary)`.
    pub(crate) fn into_copy(mut self) -> Bytes {
        self.bytes.put_i16(-1);
        self.bytes.into()
    }

    /// A query that returns the rows. It adds an array for each column to `parameters`.
    pub(crate) fn select(&self, parameters: &mut Parameters) -> String {
        let mut numbers = Vec::new();
        let mut values = Vec::new();
        for ((name, kind), array) in self.table.columns.iter().zip(self.arrays()) {
            parameters.0.push((Encoded(array), kind.parameter_types().1));
            numbers.push(format!("${}", parameters.0.len()));
            values
                .push(format!("{name}{}", if *kind == ColumnType::Keys { "::text[]" } else { "" }));
        }
        let values = values.join(", ");
        let numbers = numbers.join(", ");
        let names = self.table.names();
        format!("SELECT {values} FROM unnest({numbers}) AS given ({names})")
    }

    fn arrays(&self) -> Vec<Vec<u8>> {
        let kinds = || self.table.columns.iter().map(|it| it.1);
        let mut arrays: Vec<_> =
            kinds().map(|it| array_header(&it.parameter_types().0, self.count).concat()).collect();
        let mut rest = &self.bytes[COPY_HEADER.len()..];
        while let Some(row) = rest.get(2..) {
            rest = row;
            for (kind, array) in kinds().zip(&mut arrays) {
                let length = i32::from_be_bytes(*rest.first_chunk().expect("a field has a length"));
                let field;
                (field, rest) = rest.split_at(4 + usize::try_from(length).unwrap_or(0));
                if kind == ColumnType::Keys {
                    // An array cannot hold arrays of different lengths. Keys need no quotes in a literal.
                    let keys = Vec::<&str>::from_sql(&Type::TEXT_ARRAY, &field[4..]);
                    format!("{{{}}}", keys.expect("keys are an array").join(",")).write(array);
                } else {
                    array.extend_from_slice(field);
                }
            }
        }
        arrays
    }
}

/// The parameters of a statement.
#[derive(Default)]
pub(crate) struct Parameters(Vec<(Encoded, Type)>);

impl Parameters {
    pub(crate) fn typed(&self) -> Vec<(&(dyn ToSql + Sync), Type)> {
        self.0.iter().map(|(value, kind)| (value as _, kind.clone())).collect()
    }
}

#[derive(Debug)]
struct Encoded(Vec<u8>);

impl ToSql for Encoded {
    fn to_sql(
        &self,
        _: &Type,
        out: &mut BytesMut,
    ) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        out.extend_from_slice(&self.0);
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

/// A value of a column.
pub(crate) trait Field {
    /// Appends the length and the bytes.
    fn write(&self, out: &mut Vec<u8>);
}

/// 9999-12-31T09:59:59.999Z. A later time is in the year 10000 in some zone, and drivers then fail to read its row.
const TIMESTAMP_MAX: u64 = 253_402_250_399_999;

/// A `timestamptz`, in milliseconds since 1970. It is cut to [`TIMESTAMP_MAX`].
pub(crate) struct Timestamp(pub(crate) u64);

impl<T: Field> Field for Option<T> {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Some(value) => value.write(out),
            None => out.put_i32(-1),
        }
    }
}

impl<T: Field + ?Sized> Field for &T {
    fn write(&self, out: &mut Vec<u8>) {
        (**self).write(out);
    }
}

/// Implements [`Field`] by an expression that appends the bytes.
macro_rules! fields {
    ($($($kind:ty),+ => |$value:ident, $out:ident| $write:expr;)*) => {$($(
        impl Field for $kind {
            fn write(&self, $out: &mut Vec<u8>) {
                let ($value, start) = (self, $out.len());
                $out.put_u32(0);
                $write;
                let length = ($out.len() - start - 4) as u32;
                $out[start..start + 4].copy_from_slice(&length.to_be_bytes());
            }
        }
    )+)*};
}

fields! {
    bool => |it, out| out.push(u8::from(*it));
    u32 => |it, out| out.put_u32(*it);
    u64 => |it, out| out.put_u64(*it);
    Height => |it, out| out.put_u64(it.0);
    [u8] => |it, out| out.extend_from_slice(it);
    str, String => |it, out| out.extend_from_slice(it.as_bytes());
    PublicKey => |it, out| {
        let mut text = [0; 44];
        let length = five8::encode_32(&it.0, &mut text);
        out.extend_from_slice(&text[..length.into()]);
    };
    TransactionId, BlockId, ChainId, Hash => |it, out| {
        let mut digits = [0; 64];
        hex::encode_to_slice(it.0, &mut digits).expect("32 bytes are 64 digits");
        out.extend_from_slice(&digits);
    };
    // Microseconds since 2000.
    Timestamp => |it, out| out.put_i64((it.0.min(TIMESTAMP_MAX).cast_signed() - 946_684_800_000) * 1000);
    Vec<PublicKey> => |keys, out| {
        out.extend_from_slice(array_header(&Type::TEXT, keys.len() as u32).as_flattened());
        keys.iter().for_each(|key| key.write(out));
    };
    // The version of the format, and the text.
    Value<'_> => |it, out| {
        out.push(1);
        json::write_spelled(it, Spelling::Written, out);
    };
}

/// One dimension, with nulls; the type of the elements, their number, and the first index.
fn array_header(element: &Type, count: u32) -> [[u8; 4]; 5] {
    [1, 1, element.oid(), count, 1].map(u32::to_be_bytes)
}
