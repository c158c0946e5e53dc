//! Writes records as objects to Amazon S3 and compatible stores, Google Cloud Storage and Azure
//! Blob Storage.
//!
//! It has the class names and settings of Confluent's and Aiven's sinks.

mod catalog;
mod check;
mod conditions;
mod evolution;
mod format;
mod names;
mod object;
mod origin;
mod partition;
mod settings;
mod store;
mod task;
mod time;
mod upgrade;
mod view;

use std::sync::Arc;

use async_trait::async_trait;
use connector::{
    Connector, Description, Error, Errors, Fencing, Plugin, Report, SettingError, Settings, Sink,
    SinkTask,
};
use env::Env;
use object_storage::cloud::Host;

use crate::catalog::{CLASSES, Class};
use crate::settings::Config;
use crate::task::Task;

struct ObjectSink {
    env: Env,
    class: &'static Class,
}

/// Returns the connectors of this crate.
pub fn plugins(env: &Env) -> Vec<Plugin> {
    let sink = |class| Plugin::Sink(Box::new(ObjectSink { env: env.clone(), class }));
    CLASSES.iter().map(sink).collect()
}

impl ObjectSink {
    fn config(&self, settings: &Settings) -> Result<Config, SettingError> {
        let variable = object_storage::process_variables(&self.env);
        (self.class.read)(settings, Host { files: self.env.files(), variable: &variable })
    }
}

#[async_trait]
impl Connector for ObjectSink {
    fn description(&self) -> &Description {
        &self.class.description
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        self.config(settings).err().into_iter().collect()
    }

    async fn test(&self, settings: &Settings) -> Report {
        match self.config(settings) {
            Ok(config) => check::check(&self.env, &config).await,
            Err(error) => Report::invalid_settings(&error),
        }
    }
}

#[async_trait]
impl Sink for ObjectSink {
    fn fencing(&self) -> Fencing {
        Fencing::Conditional(
            "An object is written only if its name is still free, or still has the object that \
             the task saw. Only the lease covers a store without conditional writes, a user who \
             may not read, names that are made of keys, and a multipart upload that replaces an \
             object or does not go to S3.",
        )
    }

    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        let settings =
            if errors.is_upgraded() { upgrade::keep_layout(&settings) } else { settings };
        Ok(Box::new(Task::new(self.env.clone(), self.config(&settings)?, errors)?))
    }
}
