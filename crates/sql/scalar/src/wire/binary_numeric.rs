//! The binary format of `numeric`: 16-bit words for the count of digits, the first digit's
//! position, the sign, the scale, and then the digits in base 10,000.

use num_bigint::BigInt;
use sql_types::Rounding;

use super::binary::{Reader, malformed};
use crate::{Decimal, Result, Value, numeric};

const NEGATIVE: u16 = 0x4000;
/// NaN and the two infinities.
const NOT_FINITE: [u16; 3] = [0xc000, 0xd000, 0xf000];

pub(super) fn write(number: &Decimal, out: &mut Vec<u8>) {
    let scale = number.scale().max(0);
    let fraction = (scale + 3) / 4;
    let pairs =
        number.rounded(fraction * 4, Rounding::Down).unscaled().magnitude().to_radix_le(100);
    let digits = pairs.chunks(2).map(|it| it.iter().rfold(0, |sum, x| sum * 100 + u16::from(*x)));
    let weight = if number.signum() == 0 { 0 } else { digits.len() as i32 - 1 - fraction };
    let digits: Vec<_> = digits.skip_while(|digit| *digit == 0).collect();
    let sign = if number.signum() < 0 { NEGATIVE } else { 0 };
    for word in
        [digits.len() as u16, weight as u16, sign, scale as u16].iter().chain(digits.iter().rev())
    {
        out.extend(word.to_be_bytes());
    }
}

pub(super) fn read(reader: &mut Reader<'_>) -> Result<Value> {
    let mut word = || reader.take().map(u16::from_be_bytes);
    let (count, weight, sign, scale) = (word()?, word()? as i16, word()?, word()?);
    if NOT_FINITE.contains(&sign) {
        return Err(numeric::not_finite());
    } else if sign & !NEGATIVE != 0 || scale >= 0x4000 {
        return Err(malformed());
    }
    let mut unscaled = BigInt::ZERO;
    for _ in 0..count {
        let digit @ ..10_000 = word()? else { return Err(malformed()) };
        unscaled = unscaled * 10_000_u32 + digit;
    }
    let unscaled = if sign == NEGATIVE { -unscaled } else { unscaled };
    let number = Decimal::new(unscaled, 4 * (i32::from(count) - 1 - i32::from(weight)));
    numeric::round(&number, scale.into(), Rounding::Down)
}
