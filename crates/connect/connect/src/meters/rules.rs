//! Applies the user's rules of the JMX exporter to the page of the REST API.

use std::sync::Arc;

use connector::{Setting, SettingError, Settings};
use env::{Env, Instant};
use jmx_exporter::{Exporter, Scrape, Version};
use metrics::Text;
use metrics::table::process;
use tokio::sync::Mutex;

const FILE: Setting = Setting::string(
    "metrics.jmx.exporter.config",
    "Path of a configuration file of the JMX exporter.",
)
.or_nothing();
const VERSION: Setting =
    Setting::int("metrics.jmx.exporter.version", "The major version of that exporter.")
        .default("1")
        .between(0, 1);

pub(crate) struct Rules {
    started: Instant,
    exporter: Arc<Mutex<Exporter>>,
}

impl Rules {
    /// Returns `None` if the settings name no file.
    pub(crate) async fn load(env: &Env, all: &Settings) -> Result<Option<Self>, SettingError> {
        let Some(path) = all.text(&FILE)?.filter(|it| !it.is_empty()) else { return Ok(None) };
        let version = if all.integer(&VERSION)? == 0 { Version::V0 } else { Version::V1 };
        let (files, path) = (env.files().clone(), path.to_owned());
        let load = move || -> Result<Exporter, SettingError> {
            let invalid = |why: String| SettingError::new(FILE.name, format!("{path}: {why}"));
            let bytes = files.read(&path).map_err(|it| invalid(it.to_string()))?;
            let text = config::text::decode(&bytes);
            Exporter::new(&text, version).map_err(|it| invalid(it.to_string()))
        };
        let exporter = Arc::new(Mutex::new(env.blocking(load).await?));
        Ok(Some(Self { started: env.now(), exporter }))
    }

    /// Like the exporter, it also adds the series of the process.
    pub(crate) async fn apply(&self, env: &Env, mut page: Vec<u8>) -> Vec<u8> {
        let mut exporter = Arc::clone(&self.exporter).lock_owned().await;
        let (uptime, reading) = (env.now().saturating_duration_since(self.started), env.clone());
        let export = move || {
            let (usage, mut text, mut scrape) =
                (reading.usage(), Text::default(), Scrape::default());
            text.one(&process::CPU_SECONDS, [], usage.cpu.as_secs_f64());
            text.one(&process::RESIDENT_BYTES, [], usage.resident_bytes);
            text.one(&process::OPEN_FDS, [], usage.open_files);
            text.one(&process::START_TIME, [], usage.started.as_secs_f64());
            page.extend(text.take());
            let mut out = exporter.export(&String::from_utf8_lossy(&page), uptime, &mut scrape);
            out.push_str(&exporter.finish(scrape, uptime));
            out.into_bytes()
        };
        env.blocking(export).await
    }
}
