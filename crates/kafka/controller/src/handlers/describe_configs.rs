//! DescribeConfigs, as a controller sees configurations.

use config::DynamicSettings;
use metadata::{Image, ResourceType};
use requests::RequestContext;
use wire::messages::{DescribeConfigsRequest, DescribeConfigsResponse};

use crate::handle::Handle;

impl Handle {
    pub fn describe_configs(
        &self,
        context: &RequestContext,
        request: &DescribeConfigsRequest,
    ) -> DescribeConfigsResponse {
        let image = self.metadata().image();
        let server = &self.settings().server;
        let node_id = self.settings().node_id().to_string();
        let dynamic = server.with_dynamic(settings(&image, ""), settings(&image, &node_id));
        // Dynamic configs were validated by the node that accepted them. If this node cannot apply
        // them, it falls back to its static configuration.
        let server = dynamic.as_ref().map_or(&**server, |(dynamic, _)| dynamic);
        requests::describe_configs(context, server, &image, request, |_| None)
    }
}

/// The dynamic settings of a broker, or of all brokers.
fn settings(image: &Image, broker: &str) -> DynamicSettings {
    let settings = image.configs.of(ResourceType::Broker, broker).into_iter();
    let settings = settings.flat_map(|settings| settings.iter());
    settings.map(|(name, value)| (name.to_string(), value.to_string())).collect()
}
