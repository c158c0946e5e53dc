//! Writers beside a simulated broker, object store and catalog.

mod columns;
mod gaps;
mod holds;
mod model;
mod placement;
mod rebuilds;
mod replays;
mod rollbacks;
mod settings;
mod upserts;
mod world;
