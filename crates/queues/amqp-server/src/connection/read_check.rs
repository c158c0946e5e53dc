//! Ends the consumer of an exclusive queue when its user loses Read. The brokers check each fetch
//! from a stored queue, but see nothing of a queue in memory.

use std::sync::Arc;
use std::time::Duration;

use amqp_core::Code;
use client_core::Str;
use env::Task;

use super::mailbox::Outlet;
use crate::account::Operation;
use crate::queues::Client;

/// With the time for which a permission is trusted, a revocation takes at most eight seconds.
const INTERVAL: Duration = Duration::from_secs(3);

/// Runs until it is dropped.
pub(super) struct ReadCheck(Task<()>);

impl ReadCheck {
    pub(super) fn start(client: &Client, queue: Str, consumer: &Outlet) -> Self {
        let env = client.node.env.clone();
        let account = Arc::clone(&client.account);
        let vhost = client.vhost.clone();
        let outlet = Outlet {
            mailbox: Arc::clone(&consumer.mailbox),
            prefetch: Arc::default(),
            ..*consumer
        };
        let check = async move {
            loop {
                env.sleep(INTERVAL).await;
                // An outage of the brokers revokes nothing.
                if let Err(error) = account.check(Operation::Read, "queue", &vhost, &queue).await
                    && error.code == Code::AccessRefused
                {
                    return outlet.cancel(Some(error));
                }
            }
        };
        Self(client.node.env.spawn("amqp read check", Box::pin(check)))
    }
}

impl Drop for ReadCheck {
    fn drop(&mut self) {
        self.0.abort();
    }
}
