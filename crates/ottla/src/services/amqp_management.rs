//! The listeners of the AMQP server's management API.

use std::net::SocketAddr;
use std::sync::Arc;

use env::Env;
use node::StartError;
use service::{Host, Running};
use web::Handler;

const LISTENERS: &str = system_topics::AMQP.listeners[1].setting;
const AUTO: &str = "auto";

/// Only the node that has RabbitMQ's AMQP port takes RabbitMQ's management port. Any other would
/// take it from a RabbitMQ on the same host.
fn automatic(amqp_url: &str) -> Option<String> {
    let (secure, address) = amqp_url.strip_prefix("amqp")?.split_once("://")?;
    let address: SocketAddr = address.parse().ok()?;
    let port = matches!(address.port(), 5671 | 5672).then(|| address.port() + 10_000)?;
    Some(format!("http{secure}://{}", SocketAddr::new(address.ip(), port)))
}

/// `running` must have the URLs of the AMQP listeners.
pub(super) async fn start(
    host: Host<'_>,
    env: &Env,
    running: &mut Running,
    api: Arc<dyn Handler>,
) -> Result<(), StartError> {
    let setting = &host.config.products.amqp_management_listeners;
    let is_automatic = *setting == [AUTO];
    let urls: Vec<String> = if is_automatic {
        running.urls.iter().filter_map(|url| automatic(url)).collect()
    } else {
        setting.clone()
    };
    // It asks for the client certificates that the AMQP listeners ask for.
    if urls.iter().any(|url| url.trim().starts_with("https")) {
        let acceptor = super::amqp_tls::acceptor(host, running)?;
        running.use_tls(acceptor);
    }
    for url in urls {
        match running
            .listen_at(env, budget::Service::Amqp, (LISTENERS, &[url]), (&[], &[]), &api)
            .await
        {
            Err(error) if is_automatic => {
                tracing::warn!("the management API is not served: {error}")
            }
            result => result?,
        }
    }
    running.api = (!setting.is_empty()).then_some(api);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_standard_amqp_ports_get_a_listener_by_default() {
        assert_eq!(automatic("amqp://127.0.0.1:5672").unwrap(), "http://127.0.0.1:15672");
        assert_eq!(automatic("amqps://[::]:5671").unwrap(), "https://[::]:15671");
        assert_eq!(automatic("amqp://127.0.0.1:5673"), None);
    }
}
