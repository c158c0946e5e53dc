//! Reads and changes feature levels.

use wire::messages::update_features_request::FeatureUpdateKey;
use wire::messages::{ApiVersionsResponse, UpdateFeaturesRequest};
use wire::{ApiKey, Str};

use super::{Admin, CHANGE_TIMEOUT_MS};
use crate::CallFuture;
use crate::error::{Error, check};

#[derive(Debug, Clone)]
pub struct FeatureChange {
    pub feature: Str,
    /// 0 turns the feature off.
    pub level: i16,
    /// 1 is an upgrade, 2 a downgrade without loss, 3 a downgrade with loss.
    pub kind: i8,
}

impl Admin {
    /// Returns the features that a node supports, and the finalized levels. Queries any node if
    /// `node` is `None`.
    ///
    /// # Errors
    /// The node cannot be reached.
    pub fn describe_features(&self, node: Option<i32>) -> CallFuture<'_, ApiVersionsResponse> {
        Box::pin(async move {
            let connection = match node {
                Some(id) => self.cluster.broker(id).await?,
                None => self.cluster.control().await?,
            };
            Ok(connection.api_versions().clone())
        })
    }

    /// Changes levels, or only checks whether this is possible. Returns the result for each
    /// feature.
    ///
    /// # Errors
    /// The server cannot be reached.
    pub fn update_features<'a>(
        &'a self,
        changes: &'a [FeatureChange],
        validate_only: bool,
    ) -> CallFuture<'a, Vec<(Str, Result<(), Error>)>> {
        Box::pin(async move {
            let connection = self.cluster.control().await?;
            let version = connection.version(ApiKey::UpdateFeatures, i16::MAX)?;
            let update = |change: &FeatureChange| FeatureUpdateKey {
                feature: change.feature.clone(),
                max_version_level: change.level,
                allow_downgrade: version == 0 && change.kind != 1,
                upgrade_type: if version == 0 { 1 } else { change.kind },
                ..FeatureUpdateKey::default()
            };
            let request = UpdateFeaturesRequest {
                timeout_ms: CHANGE_TIMEOUT_MS,
                feature_updates: changes.iter().map(update).collect(),
                validate_only,
                ..UpdateFeaturesRequest::default()
            };
            let response = connection.call(&request).await?;
            if let Err(error) = check(response.error_code, response.error_message.as_deref()) {
                let all = changes.iter().map(|change| (change.feature.clone(), Err(error.clone())));
                return Ok(all.collect());
            }
            // Newer servers return only the failed changes.
            let result = |change: &FeatureChange| {
                let named = response.results.iter().find(|result| result.feature == change.feature);
                let result = named.map_or(Ok(()), |result| {
                    check(result.error_code, result.error_message.as_deref())
                });
                (change.feature.clone(), result)
            };
            Ok(changes.iter().map(result).collect())
        })
    }
}
