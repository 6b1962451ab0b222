//! A value at any height. The newest version costs one lookup, and an earlier one a seek more.

use cairn_ledger::ids::Height;

use crate::{
    rows::{Family, Row},
    table::{Result, Table},
};

/// The versions of one value. The newest has this key; the keys of the others contain it, and end with their height.
pub(crate) struct Series<'t>(pub(crate) &'t Table, pub(crate) Vec<u8>);

impl Series<'_> {
    pub(crate) fn at<T: Row>(&self, height: Height) -> Result<Option<T>> {
        let Some((since, newest)) = self.0.get::<(Height, T)>(&self.1)? else { return Ok(None) };
        if since <= height {
            return Ok(Some(newest));
        }
        Ok(self.0.scan(self.version(height)..=self.version(Height(0)), false, 1)?.pop())
    }

    /// The newest value, for the writer.
    pub(crate) fn newest<T: Row>(&self) -> Result<Option<T>> {
        Ok(self.0.get_and_cache::<(Height, T)>(&self.1)?.map(|(_, newest)| newest))
    }

    /// Changes the value in the block that is being added, and returns the new one.
    pub(crate) fn update<T: Row + Copy + Default + PartialEq>(
        self,
        height: Height,
        change: impl FnOnce(T) -> Result<T>,
    ) -> Result<T> {
        let (since, old) = self.0.get_and_cache(&self.1)?.unwrap_or((height, T::default()));
        let new = change(old)?;
        if new != old {
            // In this order a concurrent reader finds the old version.
            if since < height {
                self.0.put(&self.version(since), &old);
            }
            self.0.put(&self.1, &(height, new));
        }
        Ok(new)
    }

    /// Later versions sort first.
    fn version(&self, height: Height) -> Vec<u8> {
        [&[Family::Version as u8][..], &self.1[..], &(!height.0).to_be_bytes()[..]].concat()
    }
}
