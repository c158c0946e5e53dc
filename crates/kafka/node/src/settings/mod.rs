//! What the configuration means for each part of the node.

mod connections;
mod listeners;
mod logins;
mod logs;
mod quorum;
mod replicas;

use std::time::Duration;

use env::Env;

pub(crate) use self::connections::{limit_addresses, limits, listener_limits};
pub(crate) use self::listeners::listeners;
pub use self::listeners::{acceptor, renew, ssl_settings};
pub(crate) use self::logins::own_generated_password;
pub use self::logins::{own_login, to_brokers, to_controllers};
pub use self::logs::metadata_dir;
pub(crate) use self::logs::{
    cleaner, directories, expiry, log_dirs, moves_max, producer_expiry, scrubber, upkeep,
};
pub(crate) use self::quorum::{bootstrap_servers, quorum, quorum_endpoint};
pub(crate) use self::replicas::{fetchers, throttles, topic_settings};

/// As good as for ever.
const NEVER: Duration = Duration::from_secs(u32::MAX as u64);

/// The files and connections that this process may have open. The limit is raised as far as the
/// system allows, as Java does.
fn open_files(env: &Env) -> env::DescriptorShares {
    _ = env.raise_open_files_limit();
    env.files().descriptor_shares()
}

/// A duration from a setting in ms; negative counts as none.
pub fn ms(value: impl TryInto<u64>) -> Duration {
    Duration::from_millis(value.try_into().unwrap_or(0))
}

fn non_negative(value: impl TryInto<u64>) -> u64 {
    value.try_into().unwrap_or(0)
}
