//! Everything that runs beside a node in its process, in start and stop order.

use std::sync::Arc;

use broker::Loggers;
use config::ServerConfig;
use env::Env;
use node::{Node, StartError};

use crate::services::backups::Backups;
use crate::services::embedded::Services;
use crate::services::mirrors::Mirrors;
use crate::services::push::Push;

pub(crate) struct Hosted {
    pub(crate) services: Services,
    backups: Option<Backups>,
    mirrors: Option<Mirrors>,
    push: Option<Push>,
}

impl Hosted {
    pub(crate) async fn start(
        env: &Env,
        config: &ServerConfig,
        node: &Node,
        loggers: &Arc<Loggers>,
    ) -> Result<Self, StartError> {
        let services = Services::start(env, config, node, loggers).await?;
        let addresses = node.addresses();
        let backups = Backups::start(env, config, node, &addresses);
        let backups = node.progress().during("scheduled backups to start", backups).await?;
        let (mirrors, push) = (Mirrors::start(env, config, node), Push::start(env, config, node));
        Ok(Self { services, backups, mirrors, push })
    }

    pub(crate) async fn stop(self) {
        let Self { services, backups, mirrors, push } = self;
        drop((backups, mirrors));
        if let Some(push) = push {
            push.stop().await;
        }
        services.stop().await;
    }
}
