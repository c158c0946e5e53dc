//! Encryption at rest, on brokers with a key store or with encrypted replicas.

use crate::metric::metrics;

metrics! {
    /// Replicas on this broker that are encrypted and online.
    REPLICAS: Gauge "ottla_encryption_replicas" in "replicas" [];
    /// Replicas on this broker that are offline because their key is not available.
    WITHOUT_KEY: Gauge "ottla_encryption_replicas_without_key" in "replicas" [];
    /// The oldest version of a key that a replica on this broker needs, including its remote
    /// segments; 0 while their versions are unknown.
    OLDEST_VERSION: Gauge "ottla_encryption_oldest_key_version" in "version" ["key"];
    /// Requests to the key store.
    STORE_REQUESTS: Counter "ottla_encryption_key_store_requests_total" in "requests" [];
    /// Requests to the key store that failed.
    STORE_ERRORS: Counter "ottla_encryption_key_store_errors_total" in "requests" [];
}
