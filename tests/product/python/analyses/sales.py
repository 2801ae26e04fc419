"""Business questions about orders and customers."""

import matplotlib.pyplot as plt
import numpy as np
import pandas as pd
from loading import customers, orders, raw_orders


def data_quality():
    raw = raw_orders()
    ids = raw.order_id.astype("int64")
    return raw.isna().sum(), raw.nunique(), raw.duplicated().sum(), ids.max(), orders().describe(include="number")


def monthly_growth():
    monthly = orders().resample("ME", on="date").revenue.sum()
    return pd.DataFrame({"revenue": monthly, "growth": monthly.pct_change(), "drawdown": monthly / monthly.cummax()})


def regional_pivot():
    pivot = orders().pivot_table("revenue", "product", "region", aggfunc=["sum", "median"], margins=True)
    return pivot, pivot.to_string(float_format="{:,.0f}".format)


def cohort_retention():
    frame = orders()
    month = frame.date.dt.month
    cohort = month.groupby(frame.customer).transform("min")
    active = frame.groupby([cohort.rename("cohort"), (month - cohort).rename("age")]).customer.nunique().unstack(fill_value=0)
    return active.div(active[0], axis=0)


def customer_scores():
    summary = orders().groupby("customer").agg(recency=("date", "max"), frequency=("order_id", "size"), value=("revenue", "sum"))
    scores = summary.rank(method="first").apply(lambda column: pd.qcut(column, 4, labels=False))
    return scores.astype(str).agg("".join, axis=1).value_counts()


def revenue_concentration():
    totals = orders().query("revenue > 0").groupby("customer").revenue.sum().sort_values(ascending=False)
    share = totals.cumsum() / totals.sum()
    classes = np.select([share < 0.8, share < 0.95], ["A", "B"], "C")
    return totals.head(10), np.unique(classes, return_counts=True), 2 * np.trapezoid(share, dx=1 / len(share)) - 1


def unmatched_customers():
    joined = orders().merge(customers(), how="outer", on="customer", indicator="source", validate="m:1")
    return joined.source.value_counts(), joined.groupby("segment", dropna=False).revenue.agg(["count", "mean", "std"])


def basket_lift():
    frame = orders()
    bought = pd.crosstab(frame.customer, frame["product"]).gt(0).astype(int)
    return bought.T @ bought / len(bought) / np.outer(bought.mean(), bought.mean())


def overdue_invoices():
    frame = orders()
    due = frame.date + pd.offsets.BDay(30)
    age = pd.cut((pd.Timestamp("2025-01-15") - due).dt.days, [-np.inf, 0, 30, 90, np.inf])
    return frame.groupby([due.dt.to_period("Q-MAR"), age], observed=True).revenue.sum()


def revenue_chart():
    frame = orders()
    figure, (bars, histogram) = plt.subplots(1, 2, figsize=(6, 3), dpi=50)
    frame.groupby("region").revenue.sum().plot.bar(ax=bars)
    counts, edges, _ = histogram.hist(frame.unit_price, bins="fd")
    figure.savefig("chart.png")
    plt.close(figure)
    return [bar.get_height() for bar in bars.patches], bars.get_yticks(), counts, edges, plt.imread("chart.png").shape
