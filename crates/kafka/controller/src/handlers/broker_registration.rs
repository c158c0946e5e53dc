//! BrokerRegistration.

use metadata::controller::{Error, RegisterBroker};
use requests::{RequestContext, error_map};
use wire::Str;
use wire::messages::{BrokerRegistrationRequest, BrokerRegistrationResponse};

use super::endpoints;
use crate::handle::Handle;
use crate::operation::Context;

/// The first version in which a broker reports the epoch of its clean shutdown (KIP-966).
const PREVIOUS_EPOCH: i16 = 3;

impl Handle {
    /// Registers a broker (kafka-semantics 207).
    pub async fn broker_registration(
        &self,
        context: &RequestContext,
        request: BrokerRegistrationRequest,
    ) -> BrokerRegistrationResponse {
        let own_id = self.settings().node_id();
        let registered = match from_wire(context, &request, own_id) {
            Ok(request) => {
                let register = move |ctx: &mut Context<'_>| {
                    let decision =
                        ctx.machine.register_broker(&request, ctx.quorum, ctx.arrived)?;
                    let id = request.broker_id;
                    if let seconds @ 1.. = ctx.machine.leadership_delay_ms(id, ctx.arrived) / 1_000
                    {
                        tracing::warn!(
                            "broker {id} crashes in a loop; its leaderships return in {seconds} s \
                             at the earliest"
                        );
                    }
                    Ok(decision)
                };
                self.ask(None, register).await
            }
            Err(error) => Err(error),
        };
        match registered {
            Ok(broker_epoch) => {
                BrokerRegistrationResponse { broker_epoch, ..BrokerRegistrationResponse::default() }
            }
            Err(error) => BrokerRegistrationResponse {
                error_code: error_map::code(error.reason).code(),
                ..BrokerRegistrationResponse::default()
            },
        }
    }
}

fn from_wire(
    context: &RequestContext,
    request: &BrokerRegistrationRequest,
    own_id: i32,
) -> Result<RegisterBroker, Error> {
    let features = request.features.iter();
    Ok(RegisterBroker {
        broker_id: request.broker_id,
        cluster_id: request.cluster_id.detach(),
        incarnation_id: request.incarnation_id,
        endpoints: endpoints::of_broker(&request.listeners)?,
        features: features
            .map(|f| (f.name.detach(), f.min_supported_version, f.max_supported_version))
            .collect(),
        rack: request.rack.as_ref().map(Str::detach),
        is_migrating_zk_broker: request.is_migrating_zk_broker,
        log_dirs: request.log_dirs.clone(),
        previous_broker_epoch: request.previous_broker_epoch,
        can_report_clean_shutdown: context.version >= PREVIOUS_EPOCH,
        is_of_this_process: context.is_of_this_process && request.broker_id == own_id,
    })
}
