//! Ports for servers whose address must be known before they start, or must survive a restart.
//!
//! A socket with `SO_REUSEADDR` is bound to the port, and never listens. Linux then gives that port neither to a bind of
//! port 0 nor to an outgoing connection. A server that names the port and sets `SO_REUSEADDR` can still listen on it.
//! Connections are refused while no server listens. The harnesses in other languages reserve their ports in the same way.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// A port that is reserved until this value is dropped.
#[derive(Debug)]
pub struct Port {
    address: SocketAddr,
    _socket: Option<TcpSocket>,
}

impl Port {
    /// Reserves a port on a loopback address that is made from the id of this process.
    pub fn reserve() -> io::Result<Self> {
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        // Systems other than Linux have 127.0.0.1 alone.
        Self::reserve_on(Ipv4Addr::new(127, 64 | high & 63, middle, low))
            .or_else(|_| Self::reserve_on(Ipv4Addr::LOCALHOST))
    }

    /// Reserves a port on this address.
    pub fn reserve_on(host: Ipv4Addr) -> io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind(SocketAddr::from((host, 0)))?;
        let address = socket.local_addr()?;
        // Only Linux lets the server bind beside this socket.
        Ok(Self { address, _socket: cfg!(target_os = "linux").then_some(socket) })
    }

    /// The address for the server.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_reserved_port_is_taken_but_its_server_can_listen() {
        let port = Port::reserve().unwrap();
        let other = TcpSocket::new_v4().unwrap();
        assert_eq!(other.bind(port.address()).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        assert_eq!(TcpStream::connect(port.address()).unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        let _server = TcpListener::bind(port.address()).unwrap();
        TcpStream::connect(port.address()).unwrap();
    }
}
