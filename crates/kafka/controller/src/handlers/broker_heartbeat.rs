//! BrokerHeartbeat.

use metadata::LogReport;
use metadata::controller::BrokerHeartbeat;
use requests::error_map;
use wire::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};

use crate::broker_watch::OFFSET_OF_ENDED_BROKER;
use crate::handle::Handle;

impl Handle {
    /// Handles a heartbeat (kafka-semantics 208 to 212).
    pub async fn broker_heartbeat(
        &self,
        request: BrokerHeartbeatRequest,
    ) -> BrokerHeartbeatResponse {
        if request.current_metadata_offset == OFFSET_OF_ENDED_BROKER {
            let fenced = self.fence_ended((request.broker_id, request.broker_epoch)).await;
            return BrokerHeartbeatResponse {
                error_code: fenced
                    .map_or_else(|error| error_map::code(error.reason).code(), |()| 0),
                is_fenced: true,
                ..BrokerHeartbeatResponse::default()
            };
        }
        let request = BrokerHeartbeat {
            broker_id: request.broker_id,
            broker_epoch: request.broker_epoch,
            current_metadata_offset: request.current_metadata_offset,
            want_fence: request.want_fence,
            want_shut_down: request.want_shut_down,
            offline_log_dirs: request.offline_log_dirs,
            cordoned_log_dirs: request.cordoned_log_dirs,
            log_reports: LogReport::from_tagged(&request.unknown_tagged_fields),
        };
        let taken = self.ask(None, move |ctx| {
            let id = request.broker_id;
            ctx.machine.note_contact(id, request.broker_epoch, ctx.arrived);
            let decision = ctx.machine.broker_heartbeat(&request)?;
            ctx.broker_in_shutdown = decision.response.in_controlled_shutdown.then_some(id);
            Ok(decision)
        });
        match taken.await {
            Ok(reply) => BrokerHeartbeatResponse {
                is_caught_up: reply.is_caught_up,
                is_fenced: reply.is_fenced,
                should_shut_down: reply.should_shut_down,
                ..BrokerHeartbeatResponse::default()
            },
            Err(error) => BrokerHeartbeatResponse {
                error_code: error_map::code(error.reason).code(),
                ..BrokerHeartbeatResponse::default()
            },
        }
    }
}
