//! Takes in the messages of requests and hands out those of answers, each within its caller's share of bytes.
//!
//! - BYTES-1: a message has its place before it is read, and is weighed before it is decoded. A large call then waits
//!   until the node has room for the copies that its handler makes.
//! - BYTES-2: the request and the answer of a plain call are taken whole at once. A caller that waits for its turn, or
//!   does not read, therefore does not block the connection that a follower shares between all callers.
//! - BYTES-3: an answer keeps its place until the connection has sent it.

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::stream;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use tonic::Status;
use tonic::body::Body;

use super::methods::Method;
use super::{unknown, weight};
use crate::errors::ApiError;
use crate::shares::{Party, Place, Places, pace};

/// The flag for compression and the length, before each message of gRPC.
const HEAD_BYTES: usize = 5;
/// Copies of a request while it is handled, such as its definition and its command. Half of them are decoded.
const COPIES: usize = 4;
/// Size from which reading a message takes long. The batches of executors stay below it.
pub(super) const LARGE_BYTES: usize = 2 << 20;

/// The messages of a request.
pub(super) struct Messages {
    body: Body,
    /// Bytes that have arrived, and belong to the next messages.
    rest: Bytes,
    method: &'static Method,
    bytes_max: usize,
    places: Places,
    party: Party,
}

impl Messages {
    pub(super) fn new(
        body: Body,
        method: &'static Method,
        bytes_max: usize,
        (places, party): (&Places, &Party),
    ) -> Self {
        Self { body, rest: Bytes::new(), method, bytes_max, places: places.clone(), party: party.clone() }
    }

    /// Reads the next message with its head, and gives its place and the bytes of its copies (BYTES-1). `None` at the end
    /// of the body.
    pub(super) async fn next(&mut self) -> Result<Option<(Bytes, Place, usize)>, Status> {
        let mut message = BytesMut::with_capacity(HEAD_BYTES);
        self.fill(&mut message, HEAD_BYTES).await?;
        if message.is_empty() {
            return Ok(None);
        }
        let length = (&message[1..]).get_u32() as usize;
        if length > self.bytes_max {
            return Err(ApiError::MessageTooLarge { bytes: length, max: self.bytes_max }.status());
        }
        let place = self.places.take(&self.party, length).map_err(ApiError::from)?;
        message.reserve(length);
        self.fill(&mut message, HEAD_BYTES + length).await?;
        let check = || {
            let (path, message) = (self.method.path, &message[HEAD_BYTES..]);
            let weight = weight::check(path, message)?;
            unknown::check(path, message)?;
            Ok::<_, ApiError>(weight)
        };
        let weight = if length >= LARGE_BYTES { pace::aside(check) } else { check() }?;
        Ok(Some((message.freeze(), place, COPIES * (length + weight / 2))))
    }

    /// Returns a body with all messages. Each is checked when it comes.
    pub(super) fn into_body(self) -> Body {
        Body::new(StreamBody::new(stream::try_unfold(self, async |mut messages| {
            let next = messages.next().await?;
            Ok::<_, Status>(next.map(|(message, _place, _copies)| (Frame::data(message), messages)))
        })))
    }

    /// Reads until the message has `length` bytes. The body may end before its first byte.
    async fn fill(&mut self, message: &mut BytesMut, length: usize) -> Result<(), Status> {
        loop {
            let wanted = (length - message.len()).min(self.rest.len());
            message.extend_from_slice(&self.rest.split_to(wanted));
            if message.len() == length {
                return Ok(());
            }
            match self.body.frame().await {
                Some(frame) => self.rest = frame?.into_data().unwrap_or_default(),
                None if message.is_empty() => return Ok(()),
                None => return Err(crate::errors::invalid_argument("request", "ends inside a message")),
            }
        }
    }
}

/// Takes the answer of a plain call whole (BYTES-2), and returns it with its size. The answer to a change is never
/// refused, because the change is done.
pub(super) async fn answer(
    mut body: Body,
    is_change: bool,
    (places, party): (&Places, &Party),
) -> Result<(Body, usize), Status> {
    let (mut frames, mut size) = (Vec::new(), 0);
    while let Some(frame) = body.frame().await {
        frames.push(Ok::<_, Status>(match frame?.into_data() {
            Ok(bytes) => {
                size += bytes.len();
                Frame::data(held(bytes, is_change, (places, party))?)
            }
            Err(trailers) => trailers,
        }));
    }
    Ok((
        if frames.is_empty() { Body::empty() } else { Body::new(StreamBody::new(stream::iter(frames))) },
        size,
    ))
}

/// Ties the bytes of an answer to their place (BYTES-3).
pub(super) fn held(
    bytes: Bytes,
    is_change: bool,
    (places, party): (&Places, &Party),
) -> Result<Bytes, Status> {
    struct BytesWithPlace {
        bytes: Bytes,
        _place: Place,
    }
    impl AsRef<[u8]> for BytesWithPlace {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    let _place = match is_change {
        true => places.take_anyway(party, bytes.len()),
        false => places.take(party, bytes.len()).map_err(ApiError::from)?,
    };
    Ok(Bytes::from_owner(BytesWithPlace { bytes, _place }))
}
