//! Envelope: a client's request that a broker forwards (kafka-semantics 242).

use std::pin::Pin;

use requests::{NoController, Principal, RequestContext};
use wire::extension::tag::METADATA_OFFSET;
use wire::messages::{EnvelopeRequest, EnvelopeResponse};
use wire::{ErrorCode, Request, Response};

use crate::handle::Handle;

impl Handle {
    /// Handles the embedded request as if the client had sent it here. NOT_CONTROLLER on the
    /// envelope makes the broker retry at the next active controller.
    pub(crate) async fn envelope(
        &self,
        context: &RequestContext,
        envelope: EnvelopeRequest,
    ) -> EnvelopeResponse {
        let refuse = |error: ErrorCode| EnvelopeResponse {
            error_code: error.code(),
            ..EnvelopeResponse::default()
        };
        let enclosed = match peers::open(&envelope) {
            Ok(enclosed) if matches!(enclosed.request, Request::Envelope(_)) => {
                return refuse(ErrorCode::InvalidRequest);
            }
            Ok(enclosed) => enclosed,
            Err(error) => return refuse(error),
        };
        let is_active = || self.quorum().status().borrow().is_leader;
        if !is_active() {
            return refuse(ErrorCode::NotController);
        }
        let sender = enclosed.sender.clone();
        let principal = Principal { kind: sender.principal_type, name: sender.principal_name };
        let tenant = self.metadata().load().tenants.of_user(&principal.name).cloned();
        let access = match tenant {
            Some(tenant) => context.access.within(&tenant, &principal),
            None if sender.is_of_tenant => return refuse(ErrorCode::ClusterAuthorizationFailed),
            None => context.access.clone(),
        };
        let context = RequestContext {
            api: Some(enclosed.request.api_key()),
            access,
            version: enclosed.version,
            client_id: sender.client_id,
            client_address: (sender.address, 0).into(),
            listener: context.listener.clone(),
            limits: None,
            source: sender.source,
            principal,
            groups: sender.groups,
            is_forwarded: true,
            is_of_this_process: false,
            is_impersonated: false,
        };
        let answer = self.answer_enclosed(&context, enclosed.request.clone()).await;
        let (Ok(answer), true) = (answer, is_active()) else {
            return refuse(ErrorCode::NotController);
        };
        let Some(answer) = answer else { return refuse(ErrorCode::InvalidRequest) };
        let mut response = enclosed.answer(&answer).unwrap_or_else(|error| {
            tracing::error!(
                "cannot encode the response to a forwarded {} request: {error}",
                answer.api_key()
            );
            refuse(ErrorCode::UnknownServerError)
        });
        let offset = self.metadata().load().provenance.last_contained_offset;
        response.unknown_tagged_fields.push(METADATA_OFFSET, offset.to_be_bytes().to_vec().into());
        self.history.hand_over(&mut response.unknown_tagged_fields);
        response
    }

    /// Boxed, because dispatch is recursive: Envelope is itself a dispatched request.
    fn answer_enclosed<'a>(
        &'a self,
        context: &'a RequestContext,
        request: Request,
    ) -> Pin<Box<dyn Future<Output = Result<Option<Response>, NoController>> + Send + 'a>> {
        Box::pin(self.handle_if_active(context, request))
    }
}
