//! The writers of Iceberg tables beside a broker.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use client_core::{ClientConfig, Cluster};
use config::ServerConfig;
use env::Env;
use jobs::Halt;
use lakehouse::{
    Commands, Detached, LogHolds, Registries, Shared, TableSettings, Tables, claim_warehouse,
};
use node::StartError;
use service::{Host, Running, Service, publish_jobs, run_jobs};
use web::Handler;

use super::commands::ManageTables;
use super::schema_registry::client_for_services;

const CLIENT_ID: &str = "ottla-iceberg";

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::ICEBERG_WRITER,
    needs: &[&system_topics::REGISTRY],
    is_required: true,
    start: |host, running| Box::pin(start(host, running)),
};

struct Broker {
    env: Env,
    config: ServerConfig,
    registry: Option<Arc<dyn Handler>>,
    /// It is kept if the catalog cannot be opened, which is tried again.
    thread: OnceLock<Env>,
}

async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config, view, .. } = host;
    let broker = Broker {
        env: env.clone(),
        config: config.clone(),
        registry: host.needed(&system_topics::REGISTRY).api.clone(),
        thread: OnceLock::new(),
    };
    let scheduler =
        run_jobs::<Tables>(host, running, CLIENT_ID, Box::new(move |it| broker.open(it)));
    let commands =
        Commands(Arc::clone(&scheduler), super::iceberg_catalog::default_warehouse(env, config));
    let (holds, jobs, own) = (Arc::new(LogHolds::default()), Arc::clone(&scheduler), view.clone());
    let measured = Arc::clone(&holds);
    view.add_metrics(move |text| measured.write_metrics(text));
    let warehouse = commands.1.clone();
    let detached = Arc::new(Detached::new(&scheduler));
    let published = Arc::clone(&detached);
    publish_jobs(view, move |sender| published.statuses(sender));
    running.until_stop(env, "table holds", |stop| async move {
        let apply = |offsets: &BTreeMap<(wire::Uuid, i32), i64>| own.set_table_offsets(offsets);
        tokio::select! {
            biased;
            _ = stop => {}
            () = holds.run(&jobs.env, &*jobs.host, own.changes.clone(), &apply) => {}
            () = claim_warehouse(&jobs.env, &*jobs.host, own.changes.clone(), warehouse) => {}
            () = Box::pin(detached.run(own.changes.clone())) => {}
        }
    });
    view.add_metrics(move |text| lakehouse::write_metrics(&scheduler, text));
    view.add_command::<ManageTables>(Box::new(move |sender, it| commands.clone().run(sender, it)));
    Ok(())
}

impl Broker {
    fn open(&self, client: ClientConfig) -> Result<Tables, Halt> {
        let env = self.thread()?;
        let cluster = Cluster::new(env, client);
        // The catalog's requests must not wait behind a fetch.
        let opened = super::iceberg_catalog::open(env, &self.config, &cluster.separate());
        let (catalog, warehouse) = opened.map_err(Halt::Blocked)?;
        let memory = self.config.iceberg.memory_bytes.unsigned_abs() as usize;
        let (warehouse, registries, state) =
            (Arc::new(warehouse), self.registries(env), self.state_dir());
        Ok(Tables(Shared::new(env, cluster, catalog, warehouse, registries, memory, state)))
    }

    fn thread(&self) -> Result<&Env, Halt> {
        if let Some(env) = self.thread.get() {
            return Ok(env);
        }
        let env = self.env.separate("tables").map_err(|it| Halt::Blocked(it.to_string()))?;
        Ok(self.thread.get_or_init(|| env))
    }

    fn registries(&self, env: &Env) -> Registries {
        let (env, own, config) = (env.clone(), self.registry.clone(), self.config.clone());
        Box::new(move |table: &TableSettings| {
            // `auto` must not take a registry that has failed for one without the subject.
            client_for_services(&env, &config, own.as_ref(), table.tenant.as_deref())
                .map_err(|error| error.to_string())
        })
    }

    fn state_dir(&self) -> PathBuf {
        match self.config.iceberg.state_dir.as_str() {
            "" => super::iceberg_catalog::data_directory(&self.config).join("iceberg-state"),
            // Several nodes of a host may have the same setting.
            shared => PathBuf::from(shared).join(format!("iceberg-{}", self.config.node.node_id)),
        }
    }
}
