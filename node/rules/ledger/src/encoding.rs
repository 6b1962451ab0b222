//! Writing and reading the fixed binary layouts: big-endian numbers, length-prefixed bytes, checked
//! bounds.

/// Bytes that do not decode.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed {what} at byte {at}")]
pub struct DecodeError {
    /// What was being decoded, for example `header`.
    pub what: &'static str,
    /// The offset of the error, in bytes.
    pub at: usize,
}

/// Appends fields to a byte buffer.
#[derive(Clone, Debug, Default)]
pub struct Writer(Vec<u8>);

impl Writer {
    /// An empty buffer with this capacity, in bytes.
    #[inline]
    pub fn with_capacity(bytes: usize) -> Self {
        Self(Vec::with_capacity(bytes))
    }
    /// A buffer that starts with a domain tag.
    pub fn tagged(tag: &[u8]) -> Self {
        Self(tag.to_vec())
    }
    /// A buffer that continues these bytes.
    pub fn after(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
    /// Appends one byte.
    #[inline]
    pub fn u8(&mut self, value: u8) -> &mut Self {
        self.0.push(value);
        self
    }
    /// Appends two bytes, big-endian.
    #[inline]
    pub fn u16(&mut self, value: u16) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }
    /// Appends four bytes, big-endian.
    #[inline]
    pub fn u32(&mut self, value: u32) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }
    /// Appends eight bytes, big-endian.
    #[inline]
    pub fn u64(&mut self, value: u64) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }
    /// Appends bytes without a length prefix: the layout fixes their length.
    #[inline]
    pub fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.extend_from_slice(bytes);
        self
    }
    /// Appends a length prefix (u32) and the bytes.
    ///
    /// # Panics
    /// When there are 4 GiB or more; every limit is far below that.
    pub fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.u32(u32::try_from(bytes.len()).expect("every limit is below 4 GiB"));
        self.raw(bytes)
    }
    /// The bytes written.
    #[inline]
    pub fn finish(self) -> Vec<u8> {
        self.0
    }
    /// The number of bytes written.
    pub fn len(&self) -> usize {
        self.0.len()
    }
    /// Whether nothing was written yet.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Reads fields from a byte slice. Checks every length before it takes or allocates bytes.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    what: &'static str,
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    /// Starts at the first byte of `bytes`. `what` names the layout in errors.
    pub fn new(what: &'static str, bytes: &'a [u8]) -> Self {
        Self { what, bytes, at: 0 }
    }
    /// The error for the current offset.
    pub fn malformed(&self) -> DecodeError {
        DecodeError { what: self.what, at: self.at }
    }
    /// Takes `length` bytes.
    #[inline]
    pub fn raw(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let end = self.at.checked_add(length).ok_or_else(|| self.malformed())?;
        let taken = self.bytes.get(self.at..end).ok_or_else(|| self.malformed())?;
        self.at = end;
        Ok(taken)
    }
    /// The current offset, in bytes.
    pub fn at(&self) -> usize {
        self.at
    }
    /// Takes all remaining bytes.
    pub fn rest(&mut self) -> &'a [u8] {
        let rest = &self.bytes[self.at..];
        self.at = self.bytes.len();
        rest
    }
    /// Takes an array of `N` bytes.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let mut array = [0; N];
        array.copy_from_slice(self.raw(N)?);
        Ok(array)
    }
    /// Takes one byte.
    #[inline]
    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        Ok(self.array::<1>()?[0])
    }
    /// Takes one byte, which is 0 or 1.
    pub fn flag(&mut self) -> Result<bool, DecodeError> {
        let byte = self.u8()?;
        if byte > 1 { Err(self.malformed()) } else { Ok(byte == 1) }
    }
    /// Takes two bytes, big-endian.
    #[inline]
    pub fn u16(&mut self) -> Result<u16, DecodeError> {
        Ok(u16::from_be_bytes(self.array()?))
    }
    /// Takes four bytes, big-endian.
    #[inline]
    pub fn u32(&mut self) -> Result<u32, DecodeError> {
        Ok(u32::from_be_bytes(self.array()?))
    }
    /// Takes eight bytes, big-endian.
    #[inline]
    pub fn u64(&mut self) -> Result<u64, DecodeError> {
        Ok(u64::from_be_bytes(self.array()?))
    }
    /// Takes a length prefix (u32) of at most `length_max`, then that many bytes.
    pub fn bytes(&mut self, length_max: usize) -> Result<&'a [u8], DecodeError> {
        let length = self.u32()? as usize;
        if length > length_max {
            return Err(self.malformed());
        }
        self.raw(length)
    }
    /// Takes a count (u32) of at most `count_max`.
    pub fn count(&mut self, count_max: usize) -> Result<usize, DecodeError> {
        let count = self.u32()? as usize;
        if count > count_max { Err(self.malformed()) } else { Ok(count) }
    }
    /// Whether all bytes were read.
    pub fn is_done(&self) -> bool {
        self.at == self.bytes.len()
    }
    /// Ends reading; remaining bytes are an error.
    #[inline]
    pub fn finish(self) -> Result<(), DecodeError> {
        if self.is_done() { Ok(()) } else { Err(self.malformed()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_read_back_as_written() {
        let mut writer = Writer::tagged(b"tag");
        writer.u8(1).u16(0x0203).u32(0x0405_0607).u64(0x0809_0a0b_0c0d_0e0f);
        writer.raw(&[0x10, 0x11]).bytes(b"xy");
        assert_eq!(writer.len(), 3 + 15 + 2 + 4 + 2);
        let bytes = writer.finish();
        assert_eq!(
            hex::encode(&bytes),
            "7461670102030405060708090a0b0c0d0e0f10110000000278 79".replace(' ', "")
        );

        let mut reader = Reader::new("test", &bytes);
        assert_eq!(reader.raw(3), Ok(&b"tag"[..]));
        assert_eq!(reader.u8(), Ok(1));
        assert_eq!(reader.u16(), Ok(0x0203));
        assert_eq!(reader.u32(), Ok(0x0405_0607));
        assert_eq!(reader.u64(), Ok(0x0809_0a0b_0c0d_0e0f));
        assert_eq!(reader.array(), Ok([0x10, 0x11]));
        assert!(!reader.is_done());
        assert_eq!(reader.at(), 20);
        assert_eq!(reader.clone().rest(), [0, 0, 0, 2, b'x', b'y']);
        assert_eq!(reader.bytes(2), Ok(&b"xy"[..]));
        assert!(reader.is_done());
        assert_eq!(reader.finish(), Ok(()));
    }

    #[test]
    fn a_length_beyond_input_or_limit_is_malformed_at_its_offset() {
        let huge = [0xff; 8];
        let at = |at| DecodeError { what: "test", at };
        assert_eq!(Reader::new("test", &huge).raw(9), Err(at(0)));
        assert_eq!(Reader::new("test", &huge).raw(usize::MAX), Err(at(0)));
        assert_eq!(Reader::new("test", &huge).bytes(usize::MAX), Err(at(4)));
        assert_eq!(Reader::new("test", &huge).bytes(3), Err(at(4)));
        assert_eq!(Reader::new("test", &huge).count(3), Err(at(4)));
        assert_eq!(Reader::new("test", &[0, 0, 0, 3]).count(3), Ok(3));
        assert_eq!(Reader::new("test", &[]).u8(), Err(at(0)));
        let mut reader = Reader::new("test", &huge);
        reader.u32().unwrap();
        reader.raw(usize::MAX).unwrap_err();
        assert_eq!(reader.clone().finish(), Err(at(4)));
        assert_eq!(reader.malformed().to_string(), "malformed test at byte 4");
    }
}
