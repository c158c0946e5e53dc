//! The extension of DeleteTopics with which brokers note, restore and erase removed records.

use metadata::controller::{Error, Reason};
use requests::{Operation, RequestContext, Resource, error_map};
use wire::extension::Extension as _;
use wire::extensions::{TrashedRecordsRequest, TrashedRecordsResponse};
use wire::messages::DeleteTopicsResponse;

use crate::handle::Handle;

impl Handle {
    pub(super) async fn alter_trashed_records(
        &self,
        context: &RequestContext,
        request: TrashedRecordsRequest,
    ) -> DeleteTopicsResponse {
        let now_ms = self.env().clock().wall_ms();
        let result = if context.may(Operation::ClusterAction, Resource::Cluster) {
            self.ask(None, move |ctx| ctx.machine.alter_trashed_records(&request, now_ms)).await
        } else {
            Err(Error::standard(Reason::ClusterAuthorizationFailed))
        };
        let (error_code, error_message) = error_map::result_to_wire(&result);
        let response = TrashedRecordsResponse { error_code, error_message, ..Default::default() };
        let unknown_tagged_fields = response.to_tags().unwrap_or_default();
        DeleteTopicsResponse { unknown_tagged_fields, ..DeleteTopicsResponse::default() }
    }
}
