//! The ports on which a validator listens.

use std::os::fd::AsFd;

use tokio::{
    net::{TcpListener, TcpSocket},
    sync::watch,
};

use crate::config::Config;
use cairn_base::exit::{ExitCode, Failure};

/// The sockets on which the validator listens.
pub(super) struct Listeners {
    /// An observer has none.
    pub(super) mesh: Option<TcpListener>,
    pub(super) api: TcpListener,
    pub(super) api_events: TcpListener,
    pub(super) admin: TcpListener,
    /// The server that has answered at the admin port so far. It ends when this is dropped.
    pub(super) answering: Option<watch::Sender<bool>>,
}

impl Listeners {
    /// The admin port may be open already.
    pub(super) fn take(
        config: &Config,
        admin: Option<TcpListener>,
        answering: Option<watch::Sender<bool>>,
    ) -> Result<Self, Failure> {
        Ok(Self {
            mesh: config
                .observer
                .is_none()
                .then(|| listen(config.listen.mesh, "mesh"))
                .transpose()?,
            api: listen(config.listen.api, "API")?,
            api_events: listen(config.listen.api_events, "events")?,
            admin: match admin {
                Some(admin) => admin,
                None => listen(config.listen.admin, "admin")?,
            },
            answering,
        })
    }
}

/// Connections that may wait to be accepted. A burst beyond it is not refused but asked to try again, and a
/// client does that after a second; the kernel allows at most `net.core.somaxconn`, as a rule 4096.
const BACKLOG: u32 = 4096;

pub(super) fn listen(address: std::net::SocketAddr, what: &str) -> Result<TcpListener, Failure> {
    let socket = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Connections of an earlier process do not block the port.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    socket().map_err(|error| match error.kind() {
        std::io::ErrorKind::AddrInUse => Failure::new(
            ExitCode::PortBusy,
            format!("the {what} port {address} is in use; choose another in [listen]"),
        ),
        _ => Failure::general(format!("cannot listen on the {what} port {address}: {error}")),
    })
}

/// The same socket once more: who serves next takes over without a moment in which no process
/// listens.
pub(crate) fn clone_listener(listener: &TcpListener) -> Result<TcpListener, Failure> {
    let clone = listener.as_fd().try_clone_to_owned();
    let clone = clone.and_then(|clone| TcpListener::from_std(std::net::TcpListener::from(clone)));
    clone.map_err(|error| Failure::general(format!("a port cannot be shared: {error}")))
}

/// A validator cannot reach another one.
pub(crate) fn missing_address(validator: &str) -> Failure {
    Failure::new(
        ExitCode::Config,
        format!(
            "[peers] lacks {validator}; {validator} = \"host:port\" says where its mesh listens"
        ),
    )
}
