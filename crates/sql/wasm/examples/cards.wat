;; Two SQL functions for card numbers. Copy this file into ksql.extension.dir.
(module
  (memory (export "memory") 1)
  (global $free (mut i32) (i32.const 0))

  ;; Makes room for an argument. Nothing is ever freed: a full instance is replaced.
  (func (export "alloc") (param $length i32) (result i32)
    (global.get $free)
    (global.set $free (i32.add (global.get $free) (local.get $length))))

  (func (export "luhn_valid(card STRING) -> BOOLEAN -- Whether the check digit is right.")
    (param $start i32) (param $length i32) (result i32)
    (local $seen i32) (local $digit i32) (local $sum i32)
    (if (i32.eqz (local.get $length)) (then (return (i32.const 0))))
    (loop $next
      (local.set $length (i32.sub (local.get $length) (i32.const 1)))
      (local.set $digit
        (i32.sub (i32.load8_u (i32.add (local.get $start) (local.get $length))) (i32.const 48)))
      (if (i32.gt_u (local.get $digit) (i32.const 9)) (then (return (i32.const 0))))
      ;; Every second digit from the right counts twice, and then as the sum of its digits.
      (local.set $digit (i32.shl (local.get $digit) (i32.and (local.get $seen) (i32.const 1))))
      (local.set $sum (i32.add (local.get $sum)
        (i32.add (local.get $digit) (i32.gt_u (local.get $digit) (i32.const 9)))))
      (local.set $seen (i32.add (local.get $seen) (i32.const 1)))
      (br_if $next (local.get $length)))
    (i32.eqz (i32.rem_u (local.get $sum) (i32.const 10))))

  (func (export "last_four(card STRING) -> STRING -- The last four digits; NULL if there are fewer.")
    (param $start i32) (param $length i32) (result i64)
    (if (i32.lt_u (local.get $length) (i32.const 4)) (then (return (i64.const -1))))
    ;; The address goes into the high half of the result, and the length into the low half.
    (i64.or
      (i64.shl
        (i64.extend_i32_u (i32.add (local.get $start) (i32.sub (local.get $length) (i32.const 4))))
        (i64.const 32))
      (i64.const 4))))
