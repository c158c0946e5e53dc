//! ControllerRegistration (KIP-919).

use metadata::controller::{Error, RegisterController};
use requests::error_map;
use wire::Str;
use wire::messages::{ControllerRegistrationRequest, ControllerRegistrationResponse};

use super::endpoints;
use crate::handle::Handle;

impl Handle {
    pub async fn controller_registration(
        &self,
        request: ControllerRegistrationRequest,
    ) -> ControllerRegistrationResponse {
        let registered = match from_wire(&request) {
            Ok(request) => {
                self.ask(None, move |ctx| ctx.machine.register_controller(&request)).await
            }
            Err(error) => Err(error),
        };
        let (error_code, error_message) = error_map::result_to_wire(&registered);
        ControllerRegistrationResponse {
            error_code,
            // As in Kafka, the message is empty rather than null on success.
            error_message: error_message.or_else(|| Some(Str::new())),
            ..ControllerRegistrationResponse::default()
        }
    }
}

fn from_wire(request: &ControllerRegistrationRequest) -> Result<RegisterController, Error> {
    let features = request.features.iter();
    Ok(RegisterController {
        controller_id: request.controller_id,
        incarnation_id: request.incarnation_id,
        endpoints: endpoints::of_controller(&request.listeners)?,
        features: features
            .map(|f| (f.name.detach(), f.min_supported_version, f.max_supported_version))
            .collect(),
    })
}
