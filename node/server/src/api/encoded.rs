//! Serves the creation of schedules with encoded answers.
//!
//! An answer repeats the declaration, which is stored as bytes. The generated server takes only messages, so each
//! declaration would be decoded, moved as a struct of over a kilobyte, and encoded again.

use std::convert::Infallible;
use std::task::{Context, Poll};

use belfry_proto::RawCodec;
use belfry_proto::v1::schedule_service_server::{SERVICE_NAME, ScheduleServiceServer};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use prost::Message;
use tonic::body::Body;
use tonic::server::{Grpc, NamedService};
use tonic::{Request, Response, Status};
use tower::{Service, service_fn};

use super::Api;
use super::schedules::note_schedule;
use crate::access::Caller;
use crate::traces::CallSpan;

type Answer = BoxFuture<'static, Result<Response<Bytes>, Status>>;
type Handler = fn(Api, Request<Bytes>) -> Answer;

/// `ScheduleService`. It passes all calls but creations on to the generated server.
#[derive(Clone)]
pub(super) struct Schedules {
    api: Api,
    generated: ScheduleServiceServer<Api>,
}

impl Schedules {
    pub(super) fn new(api: Api) -> Self {
        let max = api.0.limits.message_bytes_max;
        let generated = ScheduleServiceServer::new(api.clone());
        Self { api, generated: generated.max_decoding_message_size(max).max_encoding_message_size(max) }
    }
}

impl NamedService for Schedules {
    const NAME: &'static str = SERVICE_NAME;
}

impl Service<http::Request<Body>> for Schedules {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let handler: Handler = match request.uri().path() {
            "/belfry.v1.ScheduleService/CreateSchedule" => create,
            "/belfry.v1.ScheduleService/BatchCreateSchedules" => batch_create,
            _other => return self.generated.call(request),
        };
        let api = self.api.clone();
        let max = api.0.limits.message_bytes_max;
        let handler = service_fn(move |request| handler(api.clone(), request));
        let mut grpc = Grpc::new(RawCodec).max_decoding_message_size(max).max_encoding_message_size(max);
        Box::pin(async move { Ok(grpc.unary(handler, request).await) })
    }
}

pub(super) fn create(api: Api, request: Request<Bytes>) -> Answer {
    let (caller, span) = (Caller::of(&request), CallSpan::of(&request));
    let message = request.into_inner();
    Box::pin(async move {
        let request = belfry_proto::decode(message)?;
        let schedule = Bytes::from(api.create(&caller, request).await?);
        if span.is_some() {
            note_schedule(span, &belfry_proto::decode(schedule.clone())?);
        }
        Ok(Response::new(schedule))
    })
}

/// A `BatchCreateSchedulesRequest` whose items are not decoded yet.
#[derive(Message)]
struct Batch {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    requests: Vec<Bytes>,
}

pub(super) fn batch_create(api: Api, request: Request<Bytes>) -> Answer {
    Box::pin(async move {
        let caller = Caller::of(&request);
        let batch: Batch = belfry_proto::decode(request.into_inner())?;
        let mut requests = Vec::with_capacity(batch.requests.len());
        for item in batch.requests {
            requests.push((item.len(), belfry_proto::decode(item)?));
        }
        Ok(Response::new(api.batch_create(&caller, requests).await?.into()))
    })
}

/// Calls a handler with the types that the generated trait asks for.
pub(super) async fn typed<A: Message + Default>(
    handler: Handler,
    api: &Api,
    request: Request<impl Message>,
) -> Result<Response<A>, Status> {
    let answer = handler(api.clone(), request.map(|message| message.encode_to_vec().into())).await?;
    belfry_proto::decode(answer.into_inner()).map(Response::new)
}
