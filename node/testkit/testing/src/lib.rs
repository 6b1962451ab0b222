//! Servers for the tests of several crates: [`tikv`], a trace [`collector`] and an HTTP [`stub`]. It also has a
//! [`Scratch`] directory, [`Random`] numbers, parts of a [`chain`] and a [`closed_address`], and runs [`openssl`].

use std::{io::Write, net::SocketAddr, sync::LazyLock};

use tokio::net::TcpSocket;

pub mod chain;
pub mod collector;
mod files;
mod random;
pub mod stub;
pub mod tikv;

pub use files::{Scratch, assert_golden, copy_all, files_below, golden, memory_directory};
pub use random::Random;

/// Says that this machine cannot run the calling test. The cause should end with its remedy. `.ci/no-skips` turns
/// the message into a failure.
pub fn report_skip(subject: &str, cause: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let line = format!("\nSKIPPED, not tested: {subject} ({test}), because {cause}\n");
    // The test harness hides the output of `eprintln!` if a test passes.
    let _ = std::io::stderr().write_all(line.as_bytes());
}

/// A process that is killed when the value is dropped.
pub struct KillOnDrop(pub std::process::Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// An address that refuses connections. This process holds its port without listening, so no other
/// server can take it.
pub fn closed_address() -> SocketAddr {
    static RESERVED: LazyLock<TcpSocket> = LazyLock::new(|| {
        let socket = TcpSocket::new_v4().expect("a socket can be opened");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a port is free");
        socket
    });
    if cfg!(target_os = "macos") {
        // A port that is held drops connections there, so this is one that no server uses.
        return ([127, 0, 0, 1], 1).into();
    }
    RESERVED.local_addr().expect("the socket is bound")
}

/// The section of OpenSSL's configuration for a certificate with `CA:FALSE`, which rustls demands of a server.
/// With `-addext`, OpenSSL 1.1 would write that extension beside its default `CA:TRUE`, and rustls refuses duplicates.
pub const END_ENTITY_EXTENSIONS: &str = "usr_cert";

/// What `openssl` makes: certificates and the keys that others sign tokens with.
pub fn openssl(arguments: &[&str]) -> Vec<u8> {
    let ran = std::process::Command::new("openssl").args(arguments).output();
    let output = ran.expect("these tests need openssl: a package of that name has it");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}
