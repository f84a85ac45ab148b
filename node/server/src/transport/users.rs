//! The user of this host who has made a connection, as the kernel tells it (`sock_diag(7)`).
//!
//! - USERS-1: a node without a key serves only its own user and root, unless it is told to be insecure.
//! - USERS-2: a socket that no process holds is nobody's. The kernel names root for it, and anybody can leave one behind by closing
//!   a connection right after a request.

use std::io::{self, Read as _};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};

use bytes::{Buf as _, BufMut as _};
use socket2::{Domain, Protocol, Socket, Type};

const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
/// The size of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// The places of the type in `nlmsghdr`, and of the other side's port and the user in the `inet_diag_msg` after it. The inode follows.
const TYPE_AT: usize = 4;
const PORT_AT: usize = 22;
const USER_AT: usize = 80;

/// Tells this process's user and root from other users.
#[derive(Debug)]
pub(crate) struct Users {
    /// An answer must reach the one who has asked.
    kernel: Mutex<Socket>,
    own: u32,
}

impl Users {
    /// Fails if the system does not tell whose socket listens at this address, which is one of this process.
    pub(crate) fn at(listening: SocketAddr) -> io::Result<Self> {
        if !cfg!(target_os = "linux") {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let kernel =
            Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, Some(Protocol::from(NETLINK_SOCK_DIAG)))?;
        // The kernel answers within the call that asks.
        kernel.set_nonblocking(true)?;
        let own = user_of(&kernel, listening, SocketAddr::new(listening.ip(), 0))?;
        Ok(Self { kernel: Mutex::new(kernel), own })
    }

    /// Reports whether this process's user or root has made an accepted connection.
    pub(super) fn admit(&self, stream: &tokio::net::TcpStream) -> bool {
        let kernel = self.kernel.lock().unwrap_or_else(PoisonError::into_inner);
        let user = || user_of(&kernel, stream.peer_addr()?, stream.local_addr()?);
        user().is_ok_and(|user| user == self.own || user == 0)
    }
}

/// The user of the socket at `near` that is connected to `far`.
fn user_of(mut kernel: &Socket, near: SocketAddr, far: SocketAddr) -> io::Result<u32> {
    kernel.send(&request(near, far))?;
    let mut answer = [0; 1024];
    let length = kernel.read(&mut answer)?;
    read(&answer[..length], far).ok_or_else(|| io::Error::other("the kernel names no user of the socket"))
}

fn request(near: SocketAddr, far: SocketAddr) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.put_u32_ne(REQUEST_BYTES);
    bytes.put_u16_ne(SOCK_DIAG_BY_FAMILY);
    bytes.put_u16_ne(NLM_F_REQUEST);
    bytes.put_bytes(0, 8);
    let family = i32::from(Domain::for_address(near));
    bytes.put_slice(&[family as u8, IPPROTO_TCP, 0, 0]);
    // All states.
    bytes.put_u32_ne(u32::MAX);
    bytes.put_u16(near.port());
    bytes.put_u16(far.port());
    for address in [near.ip(), far.ip()] {
        match address {
            IpAddr::V4(address) => bytes.put_u128(u128::from(address.to_bits()) << 96),
            IpAddr::V6(address) => bytes.put_u128(address.to_bits()),
        }
    }
    // Any interface, and no cookie.
    bytes.put_u32_ne(0);
    bytes.put_bytes(u8::MAX, 8);
    bytes
}

fn read(answer: &[u8], far: SocketAddr) -> Option<u32> {
    let mut ids = answer.get(USER_AT..USER_AT + 8)?;
    let (user, inode) = (ids.get_u32_ne(), ids.get_u32_ne());
    let is_socket = (&answer[TYPE_AT..]).get_u16_ne() == SOCK_DIAG_BY_FAMILY;
    // For a connection that is gone, the kernel gives a listener on its port.
    let is_connection = (&answer[PORT_AT..]).get_u16() == far.port();
    (is_socket && is_connection && inode != 0).then_some(user)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[belfry_limit::test]
    async fn users_2_a_connection_is_its_users_only_while_a_process_holds_it() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let users = Users::at(address).unwrap();
        let caller = TcpStream::connect(address).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        assert!(users.admit(&accepted));
        // A child of another test may hold a copy of the socket for a moment.
        drop(caller);
        while users.admit(&accepted) {
            tokio::task::yield_now().await;
        }
    }
}
