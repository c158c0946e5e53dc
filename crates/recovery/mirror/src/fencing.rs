//! Decides whether a promotion or a failover fences the source, by the rule of a recovery's activation.

use std::time::Duration;

use backup::Fencing;
use client_core::BoxFuture;

use crate::link::Link;
use crate::report::OVERDUE_MS;
use crate::{Command, Error, Links, Phase, Scope};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Links {
    /// Returns whether a command fences the source. One that shows no sign of life is fenced when it
    /// comes back, unless the scope says otherwise.
    ///
    /// # Errors
    /// [`Error::SourceAlive`] if the source runs and the scope leaves that open.
    pub fn decide_fence<'a>(
        &'a self,
        name: &'a str,
        command: Command,
        scope: &'a Scope,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let (_, link, _) = self.find(name)?;
            let moves_only_groups = scope.topics.is_empty() && !scope.groups.is_empty();
            if matches!(command, Command::Pause | Command::Resume) || moves_only_groups {
                return Ok(false);
            }
            if scope.fence != Fencing::Unspecified {
                return Ok(scope.fence.decide(None)?);
            }
            // The command that has begun the switch has decided.
            let phase = self.report(name)?.phase;
            if phase == Phase::Stopping || phase.has_ended() {
                return Ok(link.fences);
            }
            Ok(scope.fence.decide(self.sign_of_life(name, &link).await?.as_deref())?)
        })
    }

    async fn sign_of_life(&self, name: &str, link: &Link) -> Result<Option<String>, Error> {
        let began_ms = self.now_ms();
        let servers = link.all_servers.as_ref().unwrap_or(&link.servers);
        let addresses = Vec::from_iter(servers.split(',').map(|it| it.trim().to_owned()));
        match backup::sign_of_life(&self.cluster, &link.cluster_id, &addresses).await {
            Ok(Some(sign)) => return Ok(Some(sign)),
            Ok(None) => {}
            Err(error) => tracing::debug!("cannot probe the source of link {name}: {error}"),
        }
        let has_contact = self.has_contact_after(name, began_ms).await?;
        Ok(has_contact.then(|| format!("mirror link {name} reaches it")))
    }

    /// The brokers may reach a source that this command does not. Their last report does not prove that,
    /// since the source may have failed since. So this waits for the next, unless that is overdue.
    async fn has_contact_after(&self, name: &str, began_ms: i64) -> Result<bool, Error> {
        let (store, ..) = self.find(name)?;
        let read = || {
            store.with(name, |state| {
                let status = state.status.as_ref()?;
                status.contact_ms.filter(|contact_ms| *contact_ms >= status.time_ms)
            })
        };
        let Some(first_ms) = read() else { return Ok(false) };
        while self.now_ms() < first_ms.min(began_ms) + OVERDUE_MS {
            match read() {
                Some(contact_ms) if contact_ms > first_ms.max(began_ms) => return Ok(true),
                Some(_) => self.cluster.env().sleep(POLL_INTERVAL).await,
                None => break,
            }
        }
        Ok(false)
    }
}
