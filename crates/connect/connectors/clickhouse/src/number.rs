//! JSON literals for integer, floating-point and decimal columns.

use connector::{Decimal, Rounding, Value};
use connector_io::logical::Logical;

/// No column has as many digits before the point: `UInt256` has 78.
const WHOLE_DIGITS_MAX: i64 = 100;

/// The literal for an integer column of so many bits.
pub(crate) fn integer(
    value: &Value,
    logical: Option<&Logical>,
    bits: u32,
    signed: bool,
) -> Result<String, String> {
    let (text, fits) = match value.as_integer() {
        Some(number) => {
            let least = if signed { -1_i128 << (bits.min(64) - 1) } else { 0 };
            (number.to_string(), (least..least + (1 << bits.min(64))).contains(&number.into()))
        }
        None => {
            let number = exact(value, logical)?;
            if is_huge(&number) {
                return Err(out_of_range(&number.to_string()));
            }
            let whole = number.with_scale(0).ok_or_else(|| format!("{number}, not an integer"))?;
            let bytes = whole.to_bytes();
            // Two's complement has a zero byte before a large positive number.
            let magnitude = bytes.strip_prefix(&[0]).unwrap_or(&bytes);
            let text = whole.plain();
            let length = if signed { bytes.len() } else { magnitude.len() };
            let fits = length * 8 <= bits as usize && (signed || !text.starts_with('-'));
            (text, fits)
        }
    };
    if fits { Ok(text) } else { Err(out_of_range(&text)) }
}

/// The literal for a decimal column. Unless it `rounds`, the number must fit.
pub(crate) fn decimal(
    value: &Value,
    logical: Option<&Logical>,
    precision: u32,
    scale: u32,
    rounds: bool,
) -> Result<String, String> {
    let number = exact(value, logical)?;
    if is_huge(&number) {
        return Err(out_of_range(&number.to_string()));
    }
    // A double's digits beyond the fifteenth are the noise of binary arithmetic.
    let without_noise = || {
        let digits = format!("{:.14e}", value.as_double()?);
        digits.parse::<Decimal>().ok()?.with_scale(scale.cast_signed())
    };
    let scaled = (number.scale() != scale.cast_signed())
        .then(|| number.with_scale(scale.cast_signed()).or_else(without_noise));
    let number = match scaled {
        None => number,
        Some(Some(scaled)) => scaled,
        Some(None) if rounds => number.rounded(scale.cast_signed(), Rounding::HalfUp),
        Some(None) => {
            let text = number.to_string();
            return Err(format!("{text:.100}, which has more than {scale} decimal places"));
        }
    };
    let text = number.plain();
    let digits = text.bytes().filter(u8::is_ascii_digit).skip_while(|digit| *digit == b'0');
    if digits.count() <= precision as usize { Ok(text) } else { Err(out_of_range(&text)) }
}

/// The literal for a floating-point column. Unless it `rounds`, 32 bits must keep the digits.
pub(crate) fn float(
    value: &Value,
    logical: Option<&Logical>,
    bits: u32,
    rounds: bool,
) -> Result<String, String> {
    let special = value.as_text().and_then(|text| text.parse().ok());
    let number = match floating(value).or(special) {
        Some(number) => number,
        None => {
            let text = exact(value, logical)?.to_string();
            let number = text.parse().ok().filter(|number: &f64| number.is_finite());
            number.ok_or_else(|| out_of_range(&text))?
        }
    };
    Ok(match number {
        _ if number.is_nan() => "\"nan\"".to_owned(),
        f64::INFINITY => "\"inf\"".to_owned(),
        f64::NEG_INFINITY => "\"-inf\"".to_owned(),
        _ if bits == 64 => format!("{number:?}"),
        _ if !(number as f32).is_finite() => return Err(out_of_range(&format!("{number:?}"))),
        _ => {
            let text = format!("{:?}", number as f32);
            if !rounds && f64::from(number as f32) != number && text.parse() != Ok(number) {
                return Err(format!("{number:?}, which has more digits than 32 bits keep"));
            }
            text
        }
    })
}

fn floating(value: &Value) -> Option<f64> {
    match value {
        Value::Float32(number) => Some((*number).into()),
        Value::Float64(number) => Some(*number),
        _ => None,
    }
}

fn exact(value: &Value, logical: Option<&Logical>) -> Result<Decimal, String> {
    let text = match (value, logical) {
        (_, Some(Logical::Decimal(number))) => return Ok(number.clone()),
        (_, Some(Logical::Bits(bits))) => bits.number().map(|number| number.to_string()),
        (Value::Boolean(value), _) => Some(u8::from(*value).to_string()),
        (Value::Float32(number), _) => Some(format!("{number:?}")),
        (Value::Float64(number), _) => Some(format!("{number:?}")),
        (Value::String(text) | Value::Number(text), _) => Some(text.trim().to_owned()),
        _ => value.as_integer().map(|number| number.to_string()),
    };
    text.and_then(|text| text.parse().ok()).ok_or_else(|| "not a finite number".to_owned())
}

/// Whether no integer or decimal column takes the number. Its exponent is not expanded.
fn is_huge(number: &Decimal) -> bool {
    number.signum() != 0 && number.magnitude() > WHOLE_DIGITS_MAX
}

fn out_of_range(number: &str) -> String {
    format!("{number:.100}, which is out of range")
}
