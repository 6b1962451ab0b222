//! Lets a store that wraps another one pass calls on to it.

/// Implements each listed method of a store's trait by calling the same method of another store.
///
/// ```text
/// forward! {
///     self => self.inner;
///     fn tip() -> Tip;
///     fn distrust(height: Height);
/// }
/// ```
///
/// The caller writes `self`, because the `self` of a macro is not visible in the caller's expression.
#[macro_export]
macro_rules! forward {
    (
        $this:ident => $inner:expr;
        $(fn $name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)?;)*
    ) => {
        $(fn $name(&$this, $($argument: $type),*) $(-> $result)? {
            $inner.$name($($argument),*)
        })*
    };
}
