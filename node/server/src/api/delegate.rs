//! One form for the methods of the services that only pass their call on to a handler.

/// Implements methods of a service, one for each line: `KIND method(Request) -> Answer = handler;`.
///
/// A handler takes the caller and the message. The handler of a `read` also takes the freshness, and that of a `call` does not.
macro_rules! delegate {
    ($($kind:ident $method:ident($request:ident) -> $answer:ty = $handler:ident;)+) => {$(
        // The signature that `async_trait` writes. That attribute does not see into a macro.
        fn $method<'api, 'call>(
            &'api self,
            request: tonic::Request<belfry_proto::v1::$request>,
        ) -> futures_util::future::BoxFuture<'call, Result<tonic::Response<$answer>, tonic::Status>>
        where
            'api: 'call,
            Self: 'call,
        {
            Box::pin(async move {
                let caller = $crate::access::Caller::of(&request);
                Ok(tonic::Response::new(delegate!(@$kind self, $handler, caller, request).await?))
            })
        }
    )+};
    (@call $api:ident, $handler:ident, $caller:ident, $request:ident) => {
        $api.$handler(&$caller, $request.into_inner())
    };
    (@read $api:ident, $handler:ident, $caller:ident, $request:ident) => {{
        let freshness = $crate::api::Freshness::of(&$request);
        $api.$handler(&$caller, $request.into_inner(), freshness)
    }};
}

pub(super) use delegate;
