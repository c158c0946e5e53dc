//! The rows of the table of metrics.

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It starts at 0 with the process and only grows.
    Counter,
    /// It can go up and down.
    Gauge,
    /// Quantiles, with `_sum` and `_count`, which are counters.
    Summary,
}

impl Kind {
    /// Returns the name in the exposition format.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Summary => "summary",
        }
    }
}

/// The description of a metric.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub name: &'static str,
    pub kind: Kind,
    /// The unit of the values.
    pub unit: &'static str,
    /// The names of its labels. A summary also has `quantile`.
    pub labels: &'static [&'static str],
    /// One or two sentences for the reference.
    pub doc: &'static str,
    pub mbean: Option<MBean>,
}

/// Where Apache Kafka has the same value, for the rules of the JMX exporter.
#[derive(Clone, Copy, Debug)]
pub struct MBean {
    /// The object name, with its keys in Kafka's order. A value `{label}` is that label's, and is
    /// left out if it is empty. A sample with a label that has no place has no bean.
    pub name: &'static str,
    /// The attributes that have the value, separated by commas.
    ///
    /// - `Count` of a counter or summary also gives a meter's rates, and `x-total` gives `x-rate`.
    /// - A summary always gives the attributes of a histogram.
    /// - `x={label}` is a string with the value of that label.
    pub attributes: &'static str,
}

impl MBean {
    pub(crate) const fn declared(parts: &[&'static str]) -> Option<Self> {
        match *parts {
            [name, attributes] => Some(Self { name, attributes }),
            _ => None,
        }
    }
}

/// A metric with `N` labels.
#[derive(Debug)]
pub struct Metric<const N: usize>(pub(crate) Row);

impl<const N: usize> Metric<N> {
    pub const fn row(&self) -> &Row {
        &self.0
    }
}

/// Declares metrics: `NAME: kind "name" in unit [labels] as "object name" "attributes";`, each with
/// its documentation. The [`MBean`] is optional. The rows of the file become `ROWS`.
macro_rules! metrics {
    ($(
        $(#[doc = $doc:literal])+
        $id:ident: $kind:ident $name:literal in $unit:literal [$($label:literal),*]
            $(as $bean:literal $attributes:literal)?;
    )*) => {
        $(
            $(#[doc = $doc])+
            pub static $id: $crate::Metric<{
                let labels: &[&str] = &[$($label),*];
                labels.len()
            }> = $crate::Metric($crate::Row {
                name: $name,
                kind: $crate::Kind::$kind,
                unit: $unit,
                labels: &[$($label),*],
                doc: concat!($($doc),+),
                mbean: $crate::MBean::declared(&[$($bean, $attributes)?]),
            });
        )*

        /// The rows of this area, in the order of the reference.
        pub(super) static ROWS: &[&$crate::Row] = &[$($id.row()),*];
    };
}

pub(crate) use metrics;
