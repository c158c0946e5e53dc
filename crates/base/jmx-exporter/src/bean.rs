//! The MBean and the attributes that one of Ottla's samples stands for.

use metrics::{Kind, Row, Sample};

use crate::object_name::{ObjectName, sanitize};

/// Where an attribute's value comes from.
pub(crate) enum Source {
    Sample,
    /// One of `Rates::averages`.
    Average(usize),
    Mean,
    Text(String),
}

/// Returns `None` if Apache Kafka has no such bean.
pub(crate) fn object_name(row: &Row, sample: &Sample<'_>) -> Option<ObjectName> {
    let mbean = row.mbean?;
    let mut name = ObjectName::parse(mbean.name)?;
    for label in row.labels {
        let (placeholder, value) = (format!("{{{label}}}"), sample.label(label));
        match name.properties.iter_mut().find(|it| it.1 == placeholder) {
            Some(property) => property.1 = sanitize(&value),
            None if name.domain.contains(&placeholder) => {
                name.domain = name.domain.replace(&placeholder, &value);
            }
            None if value.is_empty() || mbean.attributes.contains(&placeholder) => {}
            None => return None,
        }
    }
    name.properties.retain(|it| !it.1.is_empty());
    Some(name)
}

/// See [`metrics::MBean::attributes`].
pub(crate) fn attributes(row: &Row, sample: &Sample<'_>) -> Vec<(String, Source)> {
    let declared = row.mbean.map_or("", |it| it.attributes);
    let plain = |name: &str| (name.to_owned(), Source::Sample);
    if let Some((name, label)) = declared.split_once('=') {
        return vec![(name.to_owned(), Source::Text(sample.label(label.trim_matches(['{', '}']))))];
    }
    let mut all: Vec<_> = declared.split(',').map(plain).collect();
    match (row.kind, sample.name.strip_prefix(row.name)) {
        (Kind::Summary, Some("")) => {
            let quantile = sample.label("quantile");
            let percentile = quantile.strip_prefix("0.").map(|it| format!("{it}thPercentile"));
            return vec![(percentile.unwrap_or(quantile), Source::Sample)];
        }
        (Kind::Summary, Some("_sum")) => all.clear(),
        (Kind::Gauge, _) => {}
        // A histogram has no rates.
        (Kind::Summary, _) if declared.is_empty() => return vec![plain("Count")],
        _ if declared == "Count" => all.extend([
            ("OneMinuteRate".to_owned(), Source::Average(1)),
            ("FiveMinuteRate".to_owned(), Source::Average(2)),
            ("FifteenMinuteRate".to_owned(), Source::Average(3)),
            ("MeanRate".to_owned(), Source::Mean),
        ]),
        _ => all.extend(
            declared.strip_suffix("-total").map(|it| (format!("{it}-rate"), Source::Average(0))),
        ),
    }
    all
}
