//! Applies the user's rules of the JMX exporter to a page, on the blocking pool.

use std::sync::Arc;

use config::ServerConfig;
use env::{Env, Instant};
use jmx_exporter::{Exporter, Scrape, Version};
use tokio::sync::Mutex;

use crate::error::StartError;

const SETTING: &str = "metrics.jmx.exporter.config";

#[derive(Clone)]
pub(crate) struct Rules {
    env: Env,
    started: Instant,
    /// Locked before a thread is taken, so that all scrapes together use one.
    exporter: Arc<Mutex<Exporter>>,
}

impl Rules {
    /// Returns `None` if the setting is empty.
    pub(super) async fn load(env: &Env, config: &ServerConfig) -> Result<Option<Self>, StartError> {
        let path = config.text_of(SETTING).to_owned();
        if path.is_empty() {
            return Ok(None);
        }
        let is_old = config.number_of("metrics.jmx.exporter.version") == 0;
        let (files, version) =
            (env.files().clone(), if is_old { Version::V0 } else { Version::V1 });
        let load = move || -> Result<Exporter, StartError> {
            let invalid =
                |why: String| StartError::Unsupported(format!("{SETTING}: {path}: {why}"));
            let bytes = files.read(&path).map_err(|it| invalid(it.to_string()))?;
            let text = config::text::decode(&bytes);
            Exporter::new(&text, version).map_err(|it| invalid(it.to_string()))
        };
        let exporter = Arc::new(Mutex::new(env.blocking(load).await?));
        Ok(Some(Self { env: env.clone(), started: env.now(), exporter }))
    }

    /// Returns what is sent for these lines. The exported series follow the last ones.
    pub(super) async fn apply(
        &self,
        lines: Vec<u8>,
        scrape: &mut Scrape,
        is_last: bool,
    ) -> Vec<u8> {
        let mut exporter = Arc::clone(&self.exporter).lock_owned().await;
        let uptime = self.env.now().saturating_duration_since(self.started);
        let mut collected = std::mem::take(scrape);
        let export = move || {
            let mut out = exporter.export(&String::from_utf8_lossy(&lines), uptime, &mut collected);
            if is_last {
                out.push_str(&exporter.finish(std::mem::take(&mut collected), uptime));
            }
            (out, collected)
        };
        let (out, collected) = self.env.blocking(export).await;
        *scrape = collected;
        out.into_bytes()
    }
}
