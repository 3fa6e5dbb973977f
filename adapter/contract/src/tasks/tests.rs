use super::*;

#[test]
fn progress_is_rounded_only_once() {
    for (number, millionths, shown) in [
        ("0", 0, "0.0"),
        ("0.0", 0, "0.0"),
        ("1", 1_000_000, "1.0"),
        ("0.5", 500_000, "0.5"),
        ("0.3333333", 333_333, "0.333333"),
        ("0.0000004", 0, "0.0"),
    ] {
        let progress: Progress = serde_json::from_str(number).unwrap();
        assert_eq!(progress.millionths(), millionths, "{number}");
        assert_eq!(serde_json::to_string(&progress).unwrap(), shown);
    }
    for millionths in 0..=1_000_000 {
        let progress = Progress::from_millionths(millionths);
        assert_eq!(Progress::try_from(f64::from(progress)), Ok(progress));
    }
    assert_eq!(Progress::from_millionths(u32::MAX).millionths(), 1_000_000);
    for bad in ["-0.1", "1.000001", "1e300", "\"x\""] {
        assert!(serde_json::from_str::<Progress>(bad).is_err(), "{bad}");
    }
    assert!(Progress::try_from(f64::NAN).is_err());
}
