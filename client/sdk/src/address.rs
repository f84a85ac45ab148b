//! Addresses of nodes, and the choice of the node to ask next.

use std::fmt;
use std::time::Duration;

use tonic::codegen::http::Uri;
use tonic::transport::Endpoint;

/// Flow-control window of a stream and of a connection. The default of 64 KiB costs up to half of the
/// throughput of a batched stream.
const WINDOW_BYTES: u32 = 2 * 1024 * 1024;
/// Interval between probes of a silent connection, and the time for their answer: a dead peer shows within 15
/// s.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The default address of a node on this machine.
pub const LOCAL_NODE: &str = "http://127.0.0.1:7400";
/// This node, in plain or by TLS.
const LOCAL: &str = "127.0.0.1:7400";

/// The schemes of addresses. Only callers with credentials use TLS: they know whom to trust.
const PLAIN: &str = "http";
const SECURED: &str = "https";

/// The address of a node in the form `http://host:port`, or `https://host:port` with TLS. Valid once it exists.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address(String);

/// The error for a text that is not the address of a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not the address of a node ({cause}): write host:port or http://host:port")]
pub(crate) struct BadAddress {
    pub(crate) text: String,
    pub(crate) cause: &'static str,
}

impl Address {
    /// Reads `host:port` or `http://host:port`. Without a scheme a caller with credentials uses TLS.
    pub(crate) fn parse(text: &str, has_credentials: bool) -> Result<Self, BadAddress> {
        let bad = |cause| BadAddress { text: text.to_owned(), cause };
        let trimmed = text.trim().trim_end_matches('/');
        let usual = if has_credentials { SECURED } else { PLAIN };
        let full = if trimmed.contains("://") { trimmed.to_owned() } else { format!("{usual}://{trimmed}") };
        let uri: Uri = full.parse().map_err(|_| bad("it cannot be read as a URI"))?;
        match uri.scheme_str() {
            Some(PLAIN) if has_credentials && !uri.host().is_some_and(is_this_host) => {
                return Err(bad("a token is never sent to another host unencrypted: leave out http://"));
            }
            Some(PLAIN) => {}
            Some(SECURED) if has_credentials => {}
            Some(SECURED) => return Err(bad("https needs a token, which says which nodes to trust")),
            Some(_) | None => return Err(bad("its scheme is not http")),
        }
        if uri.host().is_none_or(str::is_empty) {
            return Err(bad("it has no host"));
        }
        if uri.port_u16().is_none() {
            // An IPv6 address has colons of its own, between brackets.
            let behind_host = uri.authority().and_then(|authority| authority.as_str().rsplit(']').next());
            let has_text = behind_host.is_some_and(|rest| rest.contains(':'));
            return Err(bad(if has_text {
                "its port is not a number up to 65535"
            } else {
                "it has no port"
            }));
        }
        if uri.path() != "/" || uri.query().is_some() {
            return Err(bad("it has a path"));
        }
        Ok(Self(full))
    }

    /// Returns true if connections to this node are secured by TLS.
    pub(crate) fn is_secured(&self) -> bool {
        self.0.starts_with(SECURED)
    }

    /// The settings of a connection to this node.
    pub(crate) fn endpoint(&self, connect_timeout: Duration) -> Endpoint {
        let is_valid = "an address is a valid URI";
        // The dialer secures the connection, so tonic must take it for one in plain. The node learns the true scheme.
        let plain = self.0.replacen(SECURED, PLAIN, 1);
        Endpoint::from_shared(plain)
            .expect(is_valid)
            .origin(self.0.parse().expect(is_valid))
            .connect_timeout(connect_timeout)
            .tcp_nodelay(true)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .http2_keep_alive_interval(PROBE_INTERVAL)
            .keep_alive_timeout(PROBE_TIMEOUT)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The listed nodes, the one in use, and the leader that the last hint named.
///
/// - DIR-1: the list is not empty, so there is always a node to ask.
/// - DIR-2: a hint is followed until it fails; then the list applies again.
#[derive(Clone, Debug)]
pub(crate) struct Directory {
    nodes: Vec<Address>,
    current: usize,
    hint: Option<Address>,
}

impl Directory {
    /// A directory of these nodes, or `None` if there are none.
    pub(crate) fn new(nodes: Vec<Address>) -> Option<Self> {
        if nodes.is_empty() { None } else { Some(Self { nodes, current: 0, hint: None }) }
    }

    /// The nodes as one text, separated by commas.
    pub(crate) fn listed(&self) -> String {
        self.nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }

    pub(crate) fn nodes(&self) -> &[Address] {
        &self.nodes
    }

    /// The node to ask now: the one that a hint named, or else the current one of the list.
    pub(crate) fn target(&self) -> &Address {
        self.hint.as_ref().unwrap_or(&self.nodes[self.current])
    }

    /// Turns to the next node, because `address` did not serve. Does nothing if another node is the target
    /// already, so that many calls that fail at once turn the list by one.
    pub(crate) fn failed(&mut self, address: &Address) {
        if self.target() != address {
            return;
        }
        self.hint = None;
        if &self.nodes[self.current] == address {
            self.current = (self.current + 1) % self.nodes.len();
        }
    }

    /// Makes a node the target, also one that is not listed.
    pub(crate) fn turn_to(&mut self, address: Address) {
        match self.nodes.iter().position(|node| node == &address) {
            Some(position) => (self.current, self.hint) = (position, None),
            None => self.hint = Some(address),
        }
    }

    /// Follows a hint that the node `teller` gave. Returns whether the hint names another node.
    pub(crate) fn follow(&mut self, teller: &Address, leader: &str) -> bool {
        // The hint has no scheme: the leader is spoken to like the node that named it.
        match Address::parse(leader, teller.is_secured()) {
            Ok(leader) if &leader != teller => {
                self.turn_to(leader);
                true
            }
            Ok(_) | Err(_) => false,
        }
    }
}

/// Reads endpoints. Each text may hold several, separated by commas.
pub(crate) fn parse_all<T: AsRef<str>>(
    endpoints: &[T],
    has_credentials: bool,
) -> Result<Vec<Address>, BadAddress> {
    let all = endpoints.iter().flat_map(|endpoint| endpoint.as_ref().split(','));
    let given = all.filter(|endpoint| !endpoint.trim().is_empty());
    given.map(|endpoint| Address::parse(endpoint, has_credentials)).collect()
}

/// The endpoints in `BELFRY_ENDPOINT`, as the command line reads them, or else the node on this machine.
pub(crate) fn from_env() -> String {
    std::env::var_os("BELFRY_ENDPOINT")
        .map_or_else(|| LOCAL.to_owned(), |endpoints| endpoints.to_string_lossy().into_owned())
}

/// Returns true for the names and addresses of this machine.
fn is_this_host(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sdk_8_a_token_never_goes_to_another_host_in_plain() {
        let with_token = |text: &str| Address::parse(text, true).map(|address| address.to_string());
        assert_eq!(with_token("a:1").as_deref(), Ok("https://a:1"));
        assert_eq!(with_token("https://a:1").as_deref(), Ok("https://a:1"));
        for text in ["http://127.0.0.1:1", "http://[::1]:1", "http://localhost:1"] {
            assert_eq!(with_token(text).as_deref(), Ok(text));
        }
        assert!(with_token("http://a:1").unwrap_err().cause.contains("unencrypted"));
        let mut directory = Directory::new(vec![Address::parse("a:1", true).unwrap()]).unwrap();
        assert!(directory.follow(&Address::parse("a:1", true).unwrap(), "b:1"));
        assert_eq!(directory.target().to_string(), "https://b:1");
    }

    fn address(text: &str) -> Address {
        Address::parse(text, false).unwrap()
    }

    #[test]
    fn reads_addresses_with_and_without_a_scheme() {
        for text in ["a:1", "http://a:1", " http://a:1/ "] {
            assert_eq!(address(text).to_string(), "http://a:1", "{text}");
        }
        assert_eq!(address("[::1]:7400").to_string(), "http://[::1]:7400");
    }

    #[test]
    fn refuses_what_is_not_the_address_of_a_node() {
        for text in ["", "a", "a:", "https://a:1", "ftp://a:1", "a:1/path", "a b:1", ":7400"] {
            assert!(Address::parse(text, false).is_err(), "{text}");
        }
        let cause = |text| Address::parse(text, false).unwrap_err().cause;
        assert_eq!([cause("a"), cause("[::1]")], ["it has no port"; 2]);
        assert_eq!([cause("a:x"), cause("[::1]:70000")], ["its port is not a number up to 65535"; 2]);
    }

    #[test]
    fn reads_lists_that_are_separated_by_commas() {
        let read = |endpoints: &[&str]| {
            parse_all(endpoints, false).map(|all| all.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        let three = ["http://a:1", "http://b:2", "http://c:3"].map(str::to_owned).to_vec();
        assert_eq!(read(&["a:1, http://b:2", "c:3,"]), Ok(three));
        assert_eq!(read(&["", " , "]), Ok(Vec::new()));
        assert_eq!(read(&["a:1,b"]).unwrap_err().text, "b");
    }

    #[test]
    fn turns_by_one_however_many_calls_failed_at_one_node() {
        let mut directory = Directory::new(vec![address("a:1"), address("b:1")]).unwrap();
        directory.failed(&address("a:1"));
        directory.failed(&address("a:1"));
        assert_eq!(directory.target(), &address("b:1"));
        directory.failed(&address("b:1"));
        assert_eq!(directory.target(), &address("a:1"));
    }

    #[test]
    fn believes_a_hint_until_it_fails() {
        let mut directory = Directory::new(vec![address("a:1"), address("b:1")]).unwrap();
        assert!(directory.follow(&address("a:1"), "c:1"));
        assert_eq!(directory.target(), &address("c:1"));
        directory.failed(&address("c:1"));
        assert_eq!(directory.target(), &address("a:1"));
        assert!(directory.follow(&address("a:1"), "b:1"));
        assert_eq!(directory.target(), &address("b:1"));
    }

    #[test]
    fn a_hint_to_the_teller_or_to_nowhere_leads_nowhere() {
        let mut directory = Directory::new(vec![address("a:1"), address("b:1")]).unwrap();
        assert!(!directory.follow(&address("a:1"), "http://a:1"));
        assert!(!directory.follow(&address("a:1"), ""));
        assert_eq!(directory.target(), &address("a:1"));
    }
}
