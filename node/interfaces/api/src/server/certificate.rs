//! Reads the expiry of this server's certificate. This needs one field of X.509, so no parser is
//! used.

// Tags of DER.
const INTEGER: u8 = 0x02;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;

/// Unix time of `notAfter`; `None` if the bytes are not a certificate (RFC 5280, 4.1).
pub(super) fn not_after(der: &[u8]) -> Option<i64> {
    let certificate = DerReader(der).read(SEQUENCE)?;
    // The first element of a certificate is `tbsCertificate`, the sequence of its signed fields.
    let mut fields = DerReader(DerReader(certificate).read(SEQUENCE)?);
    // Certificates of version 1 have no version field.
    let _version = fields.read(VERSION);
    let _serial_number = fields.read(INTEGER)?;
    let _algorithm = fields.read(SEQUENCE)?;
    let _issuer = fields.read(SEQUENCE)?;
    let mut validity = DerReader(fields.read(SEQUENCE)?);
    let _not_before = validity.read_time()?;
    validity.read_time()
}

/// The unread bytes of a series of DER elements.
struct DerReader<'a>(&'a [u8]);

impl<'a> DerReader<'a> {
    /// Returns the content of the next element, if that has this tag. Otherwise it consumes nothing.
    fn read(&mut self, tag: u8) -> Option<&'a [u8]> {
        let (&actual_tag, rest) = self.0.split_first()?;
        if actual_tag != tag {
            return None;
        }
        // A first byte below 0x80 is the length. Otherwise it has the number of bytes that hold the length.
        let (&first_byte, mut rest) = rest.split_first()?;
        let mut length = usize::from(first_byte);
        if first_byte >= 0x80 {
            let (length_bytes, after_length) =
                rest.split_at_checked(usize::from(first_byte & 0x7f))?;
            // A longer length could overflow `usize`, and no certificate has 4 GiB.
            if length_bytes.len() > 4 {
                return None;
            }
            length = length_bytes.iter().fold(0, |length, byte| (length << 8) | usize::from(*byte));
            rest = after_length;
        }
        let (content, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some(content)
    }

    /// Reads `YYMMDDhhmmssZ`, which is used before 2050, or `YYYYMMDDhhmmssZ`. Returns the Unix time in seconds.
    fn read_time(&mut self) -> Option<i64> {
        let (bytes, year_digits) = match self.read(UTC_TIME) {
            Some(bytes) => (bytes, 2),
            None => (self.read(GENERALIZED_TIME)?, 4),
        };
        let text = std::str::from_utf8(bytes).ok()?.strip_suffix('Z')?;
        let (year, after_year) = text.split_at_checked(year_digits)?;
        let mut year: i64 = year.parse().ok()?;
        if year_digits == 2 {
            year += if year < 50 { 2000 } else { 1900 };
        }
        let two_digits = |offset: usize| after_year.get(offset..offset + 2)?.parse::<i64>().ok();
        let days = days_since_1970(year, two_digits(0)?, two_digits(2)?);
        let hours = days * 24 + two_digits(4)?;
        let minutes = hours * 60 + two_digits(6)?;
        Some(minutes * 60 + two_digits(8)?)
    }
}

/// Counts years from March, so that leap days are at their end. The calendar repeats after an era of 400 years.
fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    const DAYS_PER_ERA: i64 = 146_097;
    const DAYS_FROM_MARCH_OF_YEAR_0_TO_1970: i64 = 719_468;
    let year = if month <= 2 { year - 1 } else { year };
    let era = year.div_euclid(400);
    let year_of_era = year.rem_euclid(400);
    // From March on, every five months have 153 days.
    let months_since_march = (month + 9) % 12;
    let day_of_year = (153 * months_since_march + 2) / 5 + day - 1;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    era * DAYS_PER_ERA + day_of_era - DAYS_FROM_MARCH_OF_YEAR_0_TO_1970
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_are_those_of_the_calendar() {
        #[rustfmt::skip]
        let table = [
            ((1970,  1,  1),      0, "the first"),
            ((2000,  2, 29), 11_016, "a leap day of a year that 400 divides"),
            ((2000,  3,  1), 11_017, "the day after"),
            ((2026, 11, 21), 20_778, "an ordinary day"),
            ((2100,  3,  1), 47_541, "100 divides this year: no leap day"),
        ];
        for ((year, month, day), days, why) in table {
            assert_eq!(days_since_1970(year, month, day), days, "{why}");
        }
    }

    #[test]
    fn invalid_certificates_have_no_expiry() {
        let time = b"\x17\x0d700101000000Z\x18\x0f20500101000000Z";
        assert_eq!(DerReader(time).read_time(), Some(0));
        assert_eq!(DerReader(&time[15..]).read_time(), Some(2_524_608_000));
        for cut in 0..time.len() {
            let _ = DerReader(&time[..cut]).read_time();
        }
        for bytes in [
            &b""[..],
            b"\x30",
            b"\x30\x84\xff\xff\xff\xff",
            b"\x30\x03\x30\x01\xa0",
            b"\x30\x85\0\0\0\0\0",
        ] {
            assert_eq!(not_after(bytes), None);
        }
    }
}
