//! Accepts the connections of peers, of inquiries and of observers.
//!
//! All three use one port, and the TLS handshake negotiates which it is. A peer's connection lasts and carries all
//! channels. An [`inquiry`] is a single request. An observer is a node that only reads (see [`crate::observers`]).

use std::{collections::VecDeque, net::IpAddr, sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use tokio::{
    net::{TcpListener, TcpStream},
    task::AbortHandle,
    time::sleep,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use super::{
    AllowedKey, Connections,
    handshake::{Established, Greeting, HandshakeError, with_timeout},
};
use crate::{
    FORMER_MEMBER, ObserverConnection, connection::Remote, counters::increment,
    credentials::KeyError, inquiry, tasks::Tasks, tls,
};

/// Most accepted connections whose handshake is not finished. One more ends the oldest: a member finishes
/// within a few round trips, while an idle client stays until the timeout.
const HANDSHAKES_MAX: usize = 64;

/// The pause after the listener has failed, for example without file descriptors.
const RETRY_AFTER: Duration = Duration::from_millis(100);

pub(super) async fn accept(connections: Arc<Connections>, tasks: Tasks, listener: TcpListener) {
    let mut handshakes: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                connections.counters.warn_limited("MESH_ACCEPT", "listener", &error.to_string());
                sleep(RETRY_AFTER).await;
                continue;
            }
        };
        handshakes.retain(|handshake| !handshake.is_finished());
        if handshakes.len() >= HANDSHAKES_MAX
            && let Some(oldest) = handshakes.pop_front()
        {
            increment(&connections.counters.handshakes_failed);
            oldest.abort();
        }
        let handshake = establish(Arc::clone(&connections), tasks.clone(), stream, from.ip());
        handshakes.extend(tasks.spawn(handshake));
    }
}

/// Finishes the handshake of an accepted connection. Another task then serves the connection, so that it no
/// longer counts as an unfinished handshake.
async fn establish(connections: Arc<Connections>, tasks: Tasks, stream: TcpStream, from: IpAddr) {
    let established = with_timeout(shake_hands(&connections, &tasks, stream, from)).await;
    match established {
        Ok(Some(Established { remote, stream })) => {
            tasks.spawn(async move { connections.serve_incoming(remote, stream).await });
        }
        Ok(None) => {}
        Err(error) => connections.report_failure(&from.to_string(), &error),
    }
}

/// Returns the connection of a peer. That of an observer or an inquiry is passed on, and gives `None`.
async fn shake_hands(
    connections: &Connections,
    tasks: &Tasks,
    stream: TcpStream,
    address: IpAddr,
) -> Result<Option<Established<TlsStream<TcpStream>>>, HandshakeError> {
    let handshake_began = Stopwatch::start();
    let observers = connections.services.observers.get();
    let mut keys: Vec<_> = connections.allowed_keys().iter().map(|key| key.member_key).collect();
    if let Some(observers) = observers {
        keys.extend(observers.keys());
    }
    let acceptor = TlsAcceptor::from(connections.identity.server(keys));
    stream.set_nodelay(true)?;
    let mut stream = acceptor.accept(stream).await?;
    let (_, session) = stream.get_ref();
    let proven_key = tls::proven_key(session);
    if tls::is_observer(session) {
        if let Some(observers) = observers
            && let Some(key) = proven_key
        {
            Arc::clone(observers).accept(key, ObserverConnection::new(stream, connections.hello));
        }
        return Ok(None);
    }
    // The keys are read again, because the index of a guest may be another guest's by now.
    let proven =
        connections.allowed_keys().into_iter().find(|key| Some(key.member_key) == proven_key);
    let proven = proven.ok_or(HandshakeError::NoMemberKey)?;
    if tls::is_inquiry(session) {
        answer_inquiry(connections, tasks, proven, stream);
        return Ok(None);
    }
    // A former member may send inquiries, and gets no lasting connection.
    if proven.peer == FORMER_MEMBER {
        let subject = proven.member_key.to_string();
        connections.counters.report_unauthenticated(&subject, KeyError::Unexpected);
        return Ok(None);
    }
    let secret = tls::key_proof_secret(session);
    let Greeting { hello, consensus_key } = connections.greet(&mut stream, proven, secret).await?;
    let remote = Remote { hello, consensus_key, address, handshake_began };
    Ok(Some(Established { remote, stream }))
}

/// Answers an inquiry in a task of its own, and ends the previous inquiry of the same key.
fn answer_inquiry(
    connections: &Connections,
    tasks: &Tasks,
    from: AllowedKey,
    stream: TlsStream<TcpStream>,
) {
    let services = Arc::clone(&connections.services);
    let hello = connections.hello;
    let answer = async move { inquiry::answer(stream, hello, from.peer, &services).await };
    let Some(task) = tasks.spawn(answer) else { return };
    let previous = connections.inquiries.lock().insert(from.member_key, task);
    if let Some(previous) = previous {
        previous.abort();
    }
}
