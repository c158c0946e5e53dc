//! Finds foreign keys whose actions change captured rows. InnoDB runs them without row events.

use mysql_async::Conn;

use super::config::Config;
use super::connection::MySqlError;
use super::server::{self, Current};
use crate::check::some;
use crate::options::SnapshotMode;

/// Each table takes a query, since `information_schema` may hide constraints from a read-only user.
const TABLES_MAX: usize = 200;

/// Returns whether the output of SHOW CREATE TABLE has a foreign key that acts on deletes. Actions
/// on updates do not count: many schemas declare them for keys that never change.
fn follows_deletes(ddl: &str) -> bool {
    ddl.lines().any(|line| {
        line.trim_start().starts_with("CONSTRAINT ")
            && (line.contains(") ON DELETE CASCADE") || line.contains(") ON DELETE SET NULL"))
    })
}

pub(super) async fn warning(
    queries: &mut Conn,
    config: &Config,
) -> Result<Option<String>, MySqlError> {
    if config.options.snapshot == SnapshotMode::InitialOnly || config.options.skipped.deletes {
        return Ok(None);
    }
    let (mut captured, mut names) = (Vec::new(), Vec::new());
    for id in server::tables(queries).await? {
        captured.extend(config.takes(&id.0, &id.1)?.then_some(id));
    }
    for id in captured.iter().take(TABLES_MAX) {
        match server::current(queries, id, config.flavor).await {
            Ok(Current::Table(ddl, _)) if follows_deletes(&ddl) => {
                names.push(format!("{}.{}", id.0, id.1));
            }
            // The snapshot or the stream reports a table that cannot be described.
            Ok(_) | Err(MySqlError::Wrong(_)) => {}
            Err(error) if error.is_refusal() => tracing::debug!("{error}"),
            Err(error) => return Err(error),
        }
    }
    Ok((!names.is_empty()).then(|| {
        format!(
            "the binlog may lack the changes of ON DELETE CASCADE or SET NULL, so consumers keep \
             the old rows of: {}; make these changes in the application or in a trigger instead",
            some(&names)
        )
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_foreign_keys_that_act_on_deletes_count() {
        for (action, expected) in [
            ("ON DELETE CASCADE", true),
            ("ON DELETE SET NULL ON UPDATE CASCADE", true),
            ("ON DELETE RESTRICT ON UPDATE CASCADE", false),
            ("", false),
        ] {
            let ddl = format!(
                "CREATE TABLE `t` (\n  `a` int COMMENT '(no) ON DELETE CASCADE',\n  \
                 CONSTRAINT `c` FOREIGN KEY (`a`) REFERENCES `u` (`id`) {action}\n)"
            );
            assert_eq!(follows_deletes(&ddl), expected, "{action}");
        }
    }
}
