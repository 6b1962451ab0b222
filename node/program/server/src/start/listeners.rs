//! The ports on which a validator listens.

use std::os::fd::AsFd;

use cairn_base::exit::{ExitCode, Failure};
use tokio::{
    net::{TcpListener, TcpSocket},
    sync::watch,
};

use crate::config::Config;

/// The number of connections that may wait to be accepted. A client beyond it tries again after a second.
/// The kernel allows at most `net.core.somaxconn`, as a rule 4096.
const BACKLOG: u32 = 4096;

/// The sockets on which the validator listens.
pub(super) struct Listeners {
    /// An observer has none.
    pub(super) mesh: Option<TcpListener>,
    pub(super) api: TcpListener,
    pub(super) api_events: TcpListener,
    pub(super) admin: TcpListener,
    /// Dropping it ends the server of the [`EarlyAdminPort`].
    pub(super) stop_early_admin: Option<watch::Sender<bool>>,
}

/// The admin port, opened before the node runs: while it waits for the genesis, or opens a store slowly.
pub(super) struct EarlyAdminPort {
    pub(super) listener: TcpListener,
    /// Dropping it ends the server that answers on the port meanwhile.
    pub(super) stop_server: watch::Sender<bool>,
}

impl Listeners {
    /// Binds the ports that are not open yet.
    pub(super) fn bind(
        config: &Config,
        early_admin: Option<EarlyAdminPort>,
    ) -> Result<Self, Failure> {
        let mesh = match config.observer {
            Some(_) => None,
            None => Some(listen(config.listen.mesh, "mesh")?),
        };
        let api = listen(config.listen.api, "API")?;
        let api_events = listen(config.listen.api_events, "events")?;
        let (admin, stop_early_admin) = match early_admin {
            Some(EarlyAdminPort { listener, stop_server }) => (listener, Some(stop_server)),
            None => (listen(config.listen.admin, "admin")?, None),
        };
        Ok(Self { mesh, api, api_events, admin, stop_early_admin })
    }
}

/// `name` is the name of the port in errors.
pub(super) fn listen(address: std::net::SocketAddr, name: &str) -> Result<TcpListener, Failure> {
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
            format!("the {name} port {address} is in use; choose another in [listen]"),
        ),
        _ => Failure::general(format!("cannot listen on the {name} port {address}: {error}")),
    })
}

/// Duplicates a socket, so that the port stays open while one server replaces another.
pub(crate) fn clone_listener(listener: &TcpListener) -> Result<TcpListener, Failure> {
    let clone = listener.as_fd().try_clone_to_owned();
    let clone = clone.and_then(|clone| TcpListener::from_std(std::net::TcpListener::from(clone)));
    clone.map_err(|error| Failure::general(format!("a port cannot be shared: {error}")))
}
