"""Time series and statistics."""

import numpy as np
import pandas as pd
from loading import orders, sensors


def outages():
    temperature = sensors().temperature.asfreq("h")
    missing = temperature.isna()
    lengths = missing.groupby((~missing).cumsum()).sum()
    return lengths.value_counts(), temperature.interpolate("time", limit=2)[missing]


def local_days_across_daylight_saving():
    power = sensors().power.asfreq("h")
    return [power.tz_convert(zone).resample("D").agg(["size", "max"]) for zone in ("Europe/Berlin", "America/New_York")]


def rolling_anomalies():
    power = sensors().power
    window = power.rolling("48h", min_periods=12)
    score = (power - window.median()) / window.std()
    return score[score.abs() > 2], power.ewm(halflife=6).mean().tail(), power.skew(), power.kurt()


def dominant_periods():
    series = sensors().temperature.asfreq("h").interpolate(limit_direction="both")
    hours = np.arange(len(series))
    trend = np.polyfit(hours, series, 1)
    spectrum = np.abs(np.fft.rfft(series - np.polyval(trend, hours)))
    peaks = np.argsort(spectrum)[-3:]
    return trend, 1 / np.fft.rfftfreq(len(series))[peaks], spectrum[peaks], series.autocorr(24)


def linear_regression():
    frame = sensors().dropna()
    design = np.column_stack([np.ones(len(frame)), frame.temperature, frame.humidity])
    coefficients, residual, rank, _ = np.linalg.lstsq(design, frame.power)
    return coefficients, np.sqrt(np.diag(np.linalg.inv(design.T @ design)) * residual / (len(frame) - rank))


def principal_components():
    frame = sensors().dropna()
    _, singular, axes = np.linalg.svd((frame - frame.mean()) / frame.std(), full_matrices=False)
    return singular**2 / (singular**2).sum(), np.abs(axes), frame.corr("spearman"), np.linalg.eigvalsh(frame.cov())


def bootstrap_interval():
    revenue = orders().revenue
    medians = np.median(np.random.default_rng(7).choice(revenue, (200, len(revenue))), axis=1)
    return np.percentile(medians, [2.5, 50, 97.5]), revenue.sample(5, random_state=3)


def operating_modes():
    points = sensors().dropna().to_numpy()
    np.random.seed(0)
    centres = points[np.random.choice(len(points), 3, replace=False)]
    for _ in range(15):
        labels = np.linalg.norm(points[:, None] - centres, axis=2).argmin(axis=1)
        centres = np.array([points[labels == label].mean(axis=0) for label in range(3)])
    return centres, np.bincount(labels)


def logistic_regression():
    frame = sensors().dropna()
    design = np.c_[np.ones(len(frame)), frame.temperature]
    is_humid = (frame.humidity > 50).to_numpy()
    weights = np.zeros(2)
    for _ in range(8):
        probability = 1 / (1 + np.exp(-design @ weights))
        weights += np.linalg.solve(design.T * (probability * (1 - probability)) @ design, design.T @ (is_humid - probability))
    return weights, pd.crosstab(is_humid, probability > 0.5)


def masked_readings():
    table = np.genfromtxt("sensors.csv", delimiter=",", names=True)
    valid = np.ma.masked_outside(np.ma.masked_invalid(table["temperature"]), -40, 60)
    days = table["time"].astype("datetime64[s]").astype("datetime64[D]")
    return valid.count(), valid.std(), np.ma.median(valid), valid[np.is_busday(days)].mean(), np.histogram(valid.compressed(), 8)
