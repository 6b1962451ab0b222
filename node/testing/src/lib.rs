//! What the tests of several crates need: a trace [`collector`], an HTTP [`stub`], and [`openssl`].

pub mod collector;
pub mod stub;

/// What `openssl` makes: certificates and the keys that others sign tokens with.
pub fn openssl(arguments: &[&str]) -> Vec<u8> {
    let ran = std::process::Command::new("openssl").args(arguments).output();
    let output = ran.expect("these tests need openssl: a package of that name has it");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}
