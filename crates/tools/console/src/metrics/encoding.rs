//! A [`Tier`] as JSON, for the day's file and for other nodes.
//!
//! Release 0.2.0 rejects a whole tier if `columns` has a metric that it does not know. It would then
//! lose the day in a rollback. So newer metrics are in `added_columns`, of which each release takes
//! those that it knows.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::tier::{Column, Tier};

#[derive(Serialize)]
struct Written<'a> {
    times: &'a [i64],
    columns: Vec<&'a Column>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    added_columns: Vec<&'a Column>,
}

#[derive(Deserialize)]
struct Read {
    times: Vec<i64>,
    columns: Vec<Column>,
    #[serde(default)]
    added_columns: Vec<serde_json::Value>,
}

impl Serialize for Tier {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (columns, added_columns) = self.columns.iter().partition(|it| it.metric.is_original());
        Written { times: &self.times, columns, added_columns }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Tier {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Read { times, mut columns, added_columns } = Read::deserialize(deserializer)?;
        columns.extend(added_columns.into_iter().filter_map(|it| serde_json::from_value(it).ok()));
        Ok(Self { times, columns })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::{Metric, Scope};
    use super::*;

    fn column(metric: &str) -> Value {
        json!({"scope": "broker", "metric": metric, "others": [], "subjects": {"1": [5.0]}})
    }

    #[test]
    fn a_new_metric_is_kept_apart_and_an_unknown_one_is_dropped() {
        let tier_with =
            |added| json!({"times": [7], "columns": [column("errors")], "added_columns": added});
        let of_later_release = tier_with(json!([column("unknown"), column("cold_read_bytes")]));

        let tier: Tier = serde_json::from_value(of_later_release).unwrap();
        assert_eq!(tier.series((Scope::Broker, Metric::ColdReadBytes), "1"), Some(vec![Some(5.0)]));
        assert_eq!(json!(tier), tier_with(json!([column("cold_read_bytes")])));
    }
}
