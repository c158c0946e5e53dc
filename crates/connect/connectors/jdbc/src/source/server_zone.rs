//! Asks the server for the time zone of timestamps without one, if `db.timezone` is not set.

use connector::{Error, JsonObject};

use super::reading::{Reader, text};
use crate::dialect::Dialect;
use crate::zone::Zone;

/// The key in an offset for the server's time zone, unless that is UTC or `db.timezone` is set.
const ZONE: &str = "timezone";

pub(super) enum ServerZone {
    Known(Zone),
    /// A name that does not identify the zone's rules, such as `CEST`.
    Unknown(String),
}

/// The zone in which a table's offsets are.
#[derive(Default)]
pub(super) struct TableZone {
    name: Option<String>,
    /// Why its timestamps without a time zone cannot be read.
    pub(super) error: Option<String>,
}

impl TableZone {
    pub(super) fn add_to(&self, offset: &mut JsonObject) {
        offset.extend(self.name.as_deref().map(|it| (ZONE.to_owned(), it.into())));
    }
}

impl ServerZone {
    /// Another zone than that of a table's offset would shift its values, and skip or repeat rows.
    pub(super) fn of_table(&self, offset: Option<&JsonObject>) -> TableZone {
        let stored = offset.and_then(|it| it.get(ZONE)?.as_str()).map(str::to_owned);
        let error = match self {
            ServerZone::Unknown(name) => format!(
                "the server's time zone {name:?} is ambiguous or unknown; set db.timezone, as in \
                 Europe/Berlin"
            ),
            ServerZone::Known(zone) => {
                let current = (!zone.is_utc()).then(|| zone.name.clone());
                if offset.is_none() || stored == current {
                    return TableZone { name: current, error: None };
                }
                format!(
                    "earlier rows were read in {0}, but the server's time zone is {1}; set \
                     db.timezone={0} to go on as before, or reset the connector's offsets to read \
                     all rows in {1}",
                    stored.as_deref().unwrap_or("UTC"),
                    zone.name
                )
            }
        };
        TableZone { name: stored, error: Some(error) }
    }
}

pub(super) async fn server_zone(
    reader: &mut Reader,
    dialect: Dialect,
) -> Result<ServerZone, Error> {
    match dialect {
        Dialect::Sqlite => Ok(ServerZone::Known(Zone::utc())),
        Dialect::Postgres => {
            // Our own transactions set the zone; this is what they start with.
            let query = "SELECT reset_val FROM pg_settings WHERE name = 'TimeZone'";
            let rows = reader.all(query.to_owned()).await?;
            Ok(named(rows.first().and_then(|row| text(row, 0)).unwrap_or_default()))
        }
        Dialect::Mysql => mysql(reader).await,
    }
}

fn named(name: &str) -> ServerZone {
    // PostgreSQL's `localtime` is the zone of its own host.
    let zone = Zone::named(name).filter(|_| name != "localtime");
    zone.map_or_else(|| ServerZone::Unknown(name.to_owned()), ServerZone::Known)
}

/// MySQL has only an abbreviation for its host's zone, which is enough if the offset never changes.
async fn mysql(reader: &mut Reader) -> Result<ServerZone, Error> {
    let offsets = [0, 3, 6, 9].map(|months| {
        let then = format!("UTC_DATE() - INTERVAL {months} MONTH");
        format!("TIMESTAMPDIFF(SECOND, {then}, CONVERT_TZ({then}, '+00:00', @@global.time_zone))")
    });
    let query = format!("SELECT @@global.time_zone, @@system_time_zone, {}", offsets.join(", "));
    let row = reader.all(query).await?.pop().unwrap_or_default();
    let name = text(&row, 0).unwrap_or_default();
    if name != "SYSTEM" && !name.starts_with(['+', '-']) {
        return Ok(named(name));
    }
    let is_fixed = (3..6).all(|at| text(&row, at) == text(&row, 2));
    let fixed = text(&row, 2).filter(|_| is_fixed).and_then(|it| Zone::fixed(it.parse().ok()?));
    let unknown = || ServerZone::Unknown(text(&row, 1).unwrap_or_default().to_owned());
    Ok(fixed.map_or_else(unknown, ServerZone::Known))
}
