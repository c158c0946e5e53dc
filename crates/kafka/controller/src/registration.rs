//! Registers this node's controller with the active one (KIP-919).

use std::time::Duration;

use env::{Backoff, Env};
use metadata::{Image, LevelRange, features};
use requests::{RequestContext, ToController};
use tracing::{debug, info};
use wire::messages::ControllerRegistrationRequest;
use wire::messages::controller_registration_request::{Feature, Listener};
use wire::{Response, Str, Uuid};

use crate::publisher::Metadata;

const VERSION: i16 = 0;
/// The retry backoff, doubling up to [`BACKOFF_MAX`].
const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// The data that a controller registers with.
#[derive(Clone, Debug)]
pub struct Introduction {
    pub node_id: i32,
    /// Identifies this run of the process.
    pub incarnation_id: Uuid,
    /// The advertised controller listeners.
    pub listeners: Vec<Listener>,
    /// The result of [`features::of_settings`].
    pub settings: Vec<(&'static str, LevelRange)>,
}

impl Introduction {
    fn request(&self) -> ControllerRegistrationRequest {
        let features = features::of_controller().chain(self.settings.iter().copied());
        let features = features.map(|(name, range)| Feature {
            name: Str::from(name),
            min_supported_version: range.min,
            max_supported_version: range.max,
            ..Feature::default()
        });
        ControllerRegistrationRequest {
            controller_id: self.node_id,
            incarnation_id: self.incarnation_id,
            listeners: self.listeners.clone(),
            features: features.collect(),
            ..ControllerRegistrationRequest::default()
        }
    }
}

/// Another process has registered as this controller, after this one had.
#[derive(Clone, Debug)]
pub struct Displaced {
    /// The first listener of the other process, as host:port.
    pub address: String,
}

/// Registers this controller whenever the metadata lacks it. Returns `None` when the node stops.
///
/// `controller` sends requests to the active controller.
pub async fn keep_registered(
    env: &Env,
    metadata: &Metadata,
    introduction: &Introduction,
    controller: &dyn ToController,
) -> Option<Displaced> {
    let mut reached = metadata.reached();
    let mut backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
    let (mut was_registered, mut send_at) = (false, env.now());
    loop {
        let known = metadata.load().cluster.controllers.get(&introduction.node_id).cloned();
        let is_own =
            known.as_ref().is_some_and(|it| it.incarnation_id == introduction.incarnation_id);
        if let Some(other) = known.filter(|_| was_registered && !is_own) {
            let address = other.endpoints.first().map(|it| format!("{}:{}", it.host, it.port));
            return Some(Displaced { address: address.unwrap_or_default() });
        }
        was_registered |= is_own;
        let is_missing = !is_own && is_supported(&metadata.load());
        if is_missing && env.now() >= send_at {
            register(introduction, controller).await;
            // Back off after a success too: the record may not be replicated here yet.
            send_at = env.now() + backoff.next(env.random());
            continue;
        }
        tokio::select! {
            biased;
            changed = reached.changed() => changed.ok()?,
            () = env.sleep_until(send_at), if is_missing => {}
        }
    }
}

async fn register(introduction: &Introduction, controller: &dyn ToController) {
    let context = RequestContext::of_this_node(VERSION);
    match controller.send(introduction.request().into(), context).await {
        Ok(Response::ControllerRegistration(response)) if response.error_code == 0 => {
            info!("registered as a controller");
        }
        response => debug!(?response, "not registered as a controller yet"),
    }
}

/// Whether the cluster's `metadata.version` supports controller registration.
fn is_supported(image: &Image) -> bool {
    image.features.metadata_version.is_some_and(|v| v.is_controller_registration_supported())
}
