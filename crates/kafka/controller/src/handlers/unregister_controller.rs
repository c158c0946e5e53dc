//! UnregisterController: removes a decommissioned controller.

use requests::error_map;
use wire::messages::{UnregisterControllerRequest, UnregisterControllerResponse};

use crate::handle::Handle;

impl Handle {
    pub async fn unregister_controller(
        &self,
        request: UnregisterControllerRequest,
    ) -> UnregisterControllerResponse {
        let id = request.controller_id;
        match self.ask(None, move |ctx| ctx.machine.unregister_controller(id)).await {
            Ok(()) => UnregisterControllerResponse::default(),
            Err(error) => {
                let (error_code, error_message) = error_map::to_wire(&error);
                UnregisterControllerResponse {
                    error_code,
                    error_message,
                    ..UnregisterControllerResponse::default()
                }
            }
        }
    }
}
