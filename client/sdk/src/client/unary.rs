//! Calls with one answer, as bytes.
//!
//! The generated clients compile gRPC, and our tries around it, once for each call of the contract. Here all
//! calls share that code. A request is encoded once, and its tries share the bytes.

use std::any::Any;

use belfry_proto::RawCodec;
use belfry_schedule::level::{self, Part};
use bytes::Bytes;
use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Request, Response, Status};

use super::call::Repeat;
use super::{ANSWER_BYTES_MAX, Call, Client};
use crate::transport::Link;

/// A method of the contract.
#[derive(Clone, Copy, Debug)]
pub(super) struct Method {
    /// The name of its service: `ScheduleService`.
    pub(super) service: &'static str,
    /// Its name as the client has it: `get_schedule`.
    pub(super) name: &'static str,
}

impl Method {
    /// Makes one try.
    async fn send(self, link: Link, request: Request<Bytes>) -> Result<Response<Bytes>, Status> {
        let mut grpc = Grpc::new(link).max_decoding_message_size(ANSWER_BYTES_MAX);
        grpc.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
        let path = PathAndQuery::try_from(self.path()).expect("the names of Rust are valid in a path");
        grpc.unary(request, path, RawCodec).await
    }

    /// Its path: `/belfry.v1.ScheduleService/GetSchedule`.
    pub(super) fn path(self) -> String {
        const PACKAGE: &str = "/belfry.v1.";
        let mut path = String::with_capacity(PACKAGE.len() + self.service.len() + 1 + self.name.len());
        path.extend([PACKAGE, self.service, "/"]);
        for word in self.name.split('_') {
            let mut letters = word.chars();
            path.extend(letters.next().map(|first| first.to_ascii_uppercase()));
            path.push_str(letters.as_str());
        }
        path
    }
}

/// An answer of any type.
type AnyAnswer = Box<dyn Any + Send>;
/// Decodes an answer.
type Read = dyn Fn(Bytes) -> Result<AnyAnswer, Status> + Send + Sync;

impl Client {
    /// Makes a call, with as many tries as `repeat` allows. `change` is the type of a request that changes something: a
    /// cluster that would drop a part of it does not get it.
    pub(super) fn unary<A: Message + Default + 'static>(
        &self,
        method: Method,
        request: &impl Message,
        change: Option<&str>,
        repeat: Repeat,
    ) -> Call<'_, A> {
        let request = request.encode_to_vec();
        let new_part = change.and_then(|message| level::newest(message, &request));
        self.unary_checked(method, request, new_part, repeat, belfry_proto::decode)
    }

    /// Makes a call whose answer `read` decodes. If that fails, the try has failed.
    pub(super) fn unary_checked<A: Send + 'static>(
        &self,
        method: Method,
        request: Vec<u8>,
        new_part: Option<Part>,
        repeat: Repeat,
        read: impl Fn(Bytes) -> Result<A, Status> + Send + Sync + 'static,
    ) -> Call<'_, A> {
        let read = Box::new(move |answer| Ok(Box::new(read(answer)?) as AnyAnswer));
        let answer = self.tries(method, request.into(), new_part, repeat, read);
        Box::pin(async { Ok(*answer.await?.downcast().expect("`read` has made it")) })
    }

    fn tries(
        &self,
        method: Method,
        request: Bytes,
        new_part: Option<Part>,
        repeat: Repeat,
        read: Box<Read>,
    ) -> Call<'_, AnyAnswer> {
        Box::pin(async move {
            if let Some(part) = new_part {
                self.needs_level(part.needed, part.name).await?;
            }
            let send = |link, request| async {
                read(method.send(link, request).await?.into_inner()).map(Response::new)
            };
            self.call(method.name, request, repeat, send).await
        })
    }
}
