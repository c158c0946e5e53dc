//! What the table writers of a node have in common.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use client_core::Cluster;
use env::Env;
use iceberg_catalog::{Catalog, TableFiles, Warehouse};

use crate::memory::Budget;
use crate::settings::TableSettings;
use crate::table::Lake;
use crate::upsert::KeyStore;

/// Returns a client of the Schema Registry for a table's topic, `None` if there is no registry, or
/// why it is not ready yet.
pub type Registries =
    Box<dyn Fn(&TableSettings) -> Result<Option<schema_client::Client>, String> + Send + Sync>;

/// The clients and the memory of a node's table writers. `crates/lakehouse/README.md` has the budget's parts.
pub struct Shared {
    pub env: Env,
    pub cluster: Cluster,
    pub catalog: Arc<dyn Catalog>,
    pub warehouse: Arc<Warehouse>,
    pub(crate) registries: Registries,
    /// For the upserts that wait for a commit.
    pub(crate) changes: Arc<Budget>,
    /// For open data files.
    pub(crate) files: Arc<Budget>,
    pub(crate) keys: Arc<KeyStore>,
    /// Held by the table that uses [`Shared::maintenance_bytes`].
    pub(crate) maintenance: Arc<tokio::sync::Mutex<()>>,
    /// Held by the verification that reads a table, so that only one takes memory.
    pub(crate) scanning: tokio::sync::Mutex<()>,
    table_files: OnceLock<TableFiles>,
    memory_bytes: usize,
}

impl Shared {
    /// Does no I/O. No other process may use the directory `index` in `state_dir`.
    pub fn new(
        env: &Env,
        cluster: Cluster,
        catalog: Arc<dyn Catalog>,
        warehouse: Arc<Warehouse>,
        registries: Registries,
        memory_bytes: usize,
        mut state_dir: PathBuf,
    ) -> Arc<Self> {
        state_dir.push("index");
        let memory_bytes = memory_bytes.min(env.memory_pool().limit() / 2);
        Arc::new(Shared {
            env: env.clone(),
            cluster,
            catalog,
            warehouse,
            registries,
            changes: Budget::new(memory_bytes / 4),
            files: Budget::new(memory_bytes / 4),
            keys: KeyStore::new(env, state_dir, memory_bytes / 16 * 3),
            maintenance: Arc::default(),
            scanning: tokio::sync::Mutex::default(),
            table_files: OnceLock::new(),
            memory_bytes,
        })
    }

    /// The bytes of buffered changes, open files and buffered keys.
    pub fn memory_used(&self) -> usize {
        self.changes.used() + self.files.used() + self.keys.buffers.used()
    }

    pub(crate) fn maintenance_bytes(&self) -> usize {
        self.memory_bytes / 4
    }

    /// The limit of one fetch response.
    pub(crate) fn fetch_bytes(&self) -> i32 {
        (self.memory_bytes / 128).clamp(64 << 10, 8 << 20) as i32
    }

    /// The files of the built-in catalog's tables.
    pub(crate) fn table_files(&self) -> &TableFiles {
        self.table_files.get_or_init(|| TableFiles::new(&self.cluster, (*self.warehouse).clone()))
    }

    pub(crate) fn lake(&self) -> Lake {
        Lake {
            env: self.env.clone(),
            catalog: Arc::clone(&self.catalog),
            warehouse: Arc::clone(&self.warehouse),
        }
    }
}
