//! ApiVersions on a controller listener.

use requests::{RequestContext, advertised};
use sorting::SharedSort as _;
use wire::messages::{ApiVersionsRequest, ApiVersionsResponse};

use crate::dispatch::SERVED;
use crate::handle::Handle;

impl Handle {
    /// The APIs of controller listeners, and the features of the cluster (kafka-apis 17 to 25).
    pub fn api_versions(
        &self,
        context: &RequestContext,
        request: &ApiVersionsRequest,
    ) -> ApiVersionsResponse {
        let mut api_keys: Vec<_> = SERVED.iter().map(|api| advertised(*api, false)).collect();
        api_keys.shared_sort_by_key(|api| api.api_key);
        let kraft_version = self.quorum().status().borrow().kraft_version;
        let image = self.metadata().image();
        requests::api_versions(context, request, api_keys, &image, kraft_version)
    }
}
