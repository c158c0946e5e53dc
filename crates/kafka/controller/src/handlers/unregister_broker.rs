//! UnregisterBroker: removes a decommissioned broker.

use requests::error_map;
use wire::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

use crate::handle::Handle;

impl Handle {
    /// Removes a broker's registration (kafka-semantics 213).
    pub async fn unregister_broker(
        &self,
        request: UnregisterBrokerRequest,
    ) -> UnregisterBrokerResponse {
        let id = request.broker_id;
        match self.ask(None, move |ctx| ctx.machine.unregister_broker(id)).await {
            // As in Kafka, the message is empty rather than null on success.
            Ok(()) => UnregisterBrokerResponse::default(),
            Err(error) => {
                let (error_code, error_message) = error_map::to_wire(&error);
                UnregisterBrokerResponse {
                    error_code,
                    error_message,
                    ..UnregisterBrokerResponse::default()
                }
            }
        }
    }
}
