//! UpdateFeatures.

use metadata::controller::{
    Error, FeatureUpdate, Message, QuorumFeatures, Reason, UpdateFeatures, UpgradeType,
};
use requests::{RequestContext, error_map};
use wire::messages::update_features_request::FeatureUpdateKey;
use wire::messages::update_features_response::UpdatableFeatureResult;
use wire::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use wire::{ErrorCode, Str};

use crate::handle::Handle;

/// Up to this version the response names every feature.
const PER_FEATURE_RESULTS: i16 = 1;

impl Handle {
    /// Updates feature levels atomically (kafka-semantics 223).
    pub async fn update_features(
        &self,
        context: &RequestContext,
        request: UpdateFeaturesRequest,
    ) -> UpdateFeaturesResponse {
        let updates: Vec<FeatureUpdate> = request.feature_updates.iter().map(from_wire).collect();
        let names: Vec<Str> = updates.iter().map(|update| update.name.clone()).collect();
        let wanted = UpdateFeatures { updates, validate_only: request.validate_only };
        // The quorum knows the voters, and upgrades `kraft.version`.
        let described = self.quorum().describe_quorum().await;
        let voters = described.map(|quorum| quorum.voters.iter().map(|v| v.key.id).collect());
        let voter_ids = voters.unwrap_or_default();
        let updated = self.ask(None, move |ctx| {
            let kraft_version = ctx.quorum.kraft_version;
            let quorum = QuorumFeatures { kraft_version, voter_ids };
            let decision = ctx.machine.update_features(&wanted, &quorum)?;
            let raised = decision.response.kraft_version;
            ctx.raise_kraft_version = raised.map(|version| (version, wanted.validate_only));
            Ok(decision)
        });
        match updated.await {
            Ok(_) => {
                let results = names.into_iter().map(|feature| UpdatableFeatureResult {
                    feature,
                    // Kafka's text for "no error".
                    error_message: Some(Str::from(ErrorCode::None.name())),
                    ..UpdatableFeatureResult::default()
                });
                UpdateFeaturesResponse {
                    error_message: None,
                    results: if context.version <= PER_FEATURE_RESULTS {
                        results.collect()
                    } else {
                        Vec::new()
                    },
                    ..UpdateFeaturesResponse::default()
                }
            }
            Err(error) => {
                let (error_code, error_message) = error_map::to_wire(&for_all(error));
                UpdateFeaturesResponse {
                    error_code,
                    error_message,
                    ..UpdateFeaturesResponse::default()
                }
            }
        }
    }
}

fn from_wire(update: &FeatureUpdateKey) -> FeatureUpdate {
    FeatureUpdate {
        name: update.feature.detach(),
        level: update.max_version_level,
        upgrade_type: match update.upgrade_type {
            1 => UpgradeType::Upgrade,
            2 => UpgradeType::SafeDowngrade,
            3 => UpgradeType::UnsafeDowngrade,
            _ => UpgradeType::Unknown,
        },
    }
}

/// Rewords one feature's error, because it fails the whole update.
fn for_all(error: Error) -> Error {
    match (error.reason, error.message) {
        (Reason::InvalidUpdateVersion, Message::Text(text)) => {
            let text = format!(
                "The update failed for all features since the following feature had an error: \
                 {text}"
            );
            Error::new(Reason::InvalidUpdateVersion, text)
        }
        (reason, message) => Error { reason, message },
    }
}
