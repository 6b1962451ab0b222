//! TCP sockets. Each is really a Unix socket that is connected to the simulated [`crate::network`].

use std::{
    io,
    net::{Ipv4Addr, SocketAddrV4},
};

use super::{Answer, Call, files};
use crate::{Error, kernel::Kernel, ptrace::Access};

/// The bits of a socket's type that are no flags.
const TYPE_MASK: i32 = 0xf;

pub(super) fn open(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let [domain, kind, protocol, ..] = call.arguments;
    if domain as i32 == libc::AF_UNIX {
        return Ok(Answer::Execute);
    }
    if (domain as i32, kind as i32 & TYPE_MASK) != (libc::AF_INET, libc::SOCK_STREAM) {
        return Ok(Answer::error(libc::EAFNOSUPPORT));
    }
    let unix = libc::user_regs_struct { rdi: libc::AF_UNIX as u64, rdx: 0, ..call.registers };
    call.tracee.set_registers(&unix)?;
    let after = call.tracee.execute_call()?;
    call.tracee.set_registers(&libc::user_regs_struct { rdi: domain, rdx: protocol, ..after })?;
    if let Some(socket) = kernel.access(call).file(after.rax)? {
        kernel.network.open(&socket)?;
    }
    Ok(Answer::Execute)
}

/// The socket in the first argument, if it is one of the simulated network.
fn simulated(kernel: &Kernel, call: &Call) -> io::Result<Option<std::fs::File>> {
    let file = kernel.access(call).file(call.arguments[0])?;
    Ok(file.filter(|socket| kernel.network.addresses(socket).is_some()))
}

pub(super) fn bind(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let Some(socket) = simulated(kernel, call)? else { return Ok(Answer::Execute) };
    let address = read_address(kernel.access(call), call.arguments[1])?;
    let machine = kernel.processes[&call.process].machine;
    Ok(Answer::of(kernel.network.bind(&socket, address, machine).map(|()| 0)))
}

pub(super) fn connect(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    // A Unix socket could lead out of the simulation, as that of the name service cache does.
    let Some(socket) = simulated(kernel, call)? else { return Ok(Answer::error(libc::ENOENT)) };
    let address = read_address(kernel.access(call), call.arguments[1])?;
    let machine = kernel.processes[&call.process].machine;
    Ok(Answer::of(kernel.network.connect(&socket, address, machine).map(|()| 0)))
}

pub(super) fn accept(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let Some(listener) = kernel.access(call).file(call.arguments[0])? else {
        return Ok(Answer::Execute);
    };
    let addresses = kernel.network.addresses(&listener);
    if let Some(answer) = files::wait_for(kernel, call, &listener, libc::POLLIN)? {
        return Ok(answer);
    }
    if let Some(listening) = addresses
        && let Some(socket) = kernel.access(call).file(call.execute()? as u64)?
    {
        let peer = kernel.network.accept(&socket, listening.local)?;
        write_address(kernel.access(call), call, peer)?;
    }
    Ok(Answer::Execute)
}

pub(super) fn address(kernel: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    let socket = kernel.access(call).file(call.arguments[0])?;
    let Some(addresses) = socket.and_then(|it| kernel.network.addresses(&it)) else {
        return Ok(Answer::Execute);
    };
    let address =
        if call.number == libc::SYS_getsockname { Some(addresses.local) } else { addresses.peer };
    let Some(address) = address else { return Ok(Answer::error(libc::ENOTCONN)) };
    write_address(kernel.access(call), call, address)?;
    Ok(Answer::Return(0))
}

/// The options of TCP and IP have no effect.
pub(super) fn set_option(_: &mut Kernel, call: &mut Call) -> Result<Answer, Error> {
    Ok(if call.arguments[1] as i32 == libc::SOL_SOCKET {
        Answer::Execute
    } else {
        Answer::Return(0)
    })
}

fn read_address(access: &Access, at: u64) -> io::Result<SocketAddrV4> {
    let [_, _, high, low, ip @ ..] = access.array::<8>(at)?;
    Ok(SocketAddrV4::new(Ipv4Addr::from(ip), u16::from_be_bytes([high, low])))
}

/// Writes a `sockaddr_in` and its length to the second and third argument.
fn write_address(access: &Access, call: &Call, address: SocketAddrV4) -> io::Result<()> {
    let [_, at, length_at, ..] = call.arguments;
    if at == 0 {
        return Ok(());
    }
    let family = (libc::AF_INET as u16).to_le_bytes();
    let bytes =
        [&family[..], &address.port().to_be_bytes(), &address.ip().octets(), &[0; 8]].concat();
    access.write(at, &bytes)?;
    access.write(length_at, &(bytes.len() as u32).to_le_bytes())
}
