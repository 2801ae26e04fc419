"""Typical pandas cells for the template to run. They are source text, so that they take the same paths as a user's code."""

# Each line is a cell. `size` is the number of rows.
COMMON = r"""
import io, json, numpy as np, pandas as pd
lines = [f"{n},2024-{n % 12 + 1:02}-{n % 28 + 1:02},city {n * n % 23},{n % 9},{n % 83 / 4 if n % 17 else ''}" for n in range(size)]
df = pd.read_csv(io.StringIO("id,day,city,units,price\n" + "\n".join(lines))); df.shape
df["day"] = pd.to_datetime(df["day"]); df["total"] = (df["units"] * df["price"].fillna(0)).round(2)
df.groupby("city")["units"].sum().sort_values(ascending=False).head(3).to_dict()
df.loc[(df["units"] > 2) & df["price"].notna(), ["city", "total"]].sort_values("total").head(3)
items = pd.DataFrame([{"id": n, "kind": "abc"[n % 3], "score": n / 7, "ok": n % 2 == 0} for n in range(size)]); len(items)
[int(df["units"].max()), float(df["total"].mean()), items["kind"].value_counts().to_dict()]
"""

VARIED = r"""
df.describe()
df.info(); df.isna().sum()
print(df.dtypes, df.nunique(), df.columns.tolist(), df.tail(3).to_string(index=False))
df.groupby(["city", "units"], as_index=False).agg(rows=("id", "count"), mean=("price", "mean"), top=("total", "max")).nlargest(3, "top")
df.groupby("units").agg({"price": ["sum", "min", "median", "std"], "city": ["first", "nunique"]}).reset_index().round(1).head(2)
(df["total"] / df.groupby("city")["total"].transform("sum")).rank().corr(df.groupby("city")["units"].cumsum())
joined = df.merge(items, on="id", how="left"); joined.groupby(["kind", "ok"]).size().unstack(fill_value=0)
df.merge(pd.DataFrame({"city": ["city 1", "city 4"], "zone": [1, 2]}), on="city").rename(columns={"zone": "area"}).iloc[0]
joined.pivot_table(index="kind", columns=joined["day"].dt.quarter, values="price", aggfunc="sum", fill_value=0)
df.melt(id_vars="id", value_vars=["price", "total"]).dropna().drop(columns="id").drop_duplicates().shape
df.set_index("day").sort_index()["total"].resample("MS").sum().rolling(3).mean().pct_change().tail(3)
[df["day"].dt.strftime("%Y-%m").unique().tolist(), (df["day"] - df["day"].min()).dt.days.max(), df["day"].dt.to_period("M").max()]
names = df["city"].str.strip().str.lower().str.replace(" ", "_"); names[names.str.contains("_1")].str.split("_").str[-1].astype(int).sum()
[df["city"].str.extract(r"(\d+)")[0].str.len().sum(), pd.to_numeric(df["units"].astype(str), errors="coerce").quantile(0.9)]
[pd.cut(df["total"], [0, 10, 500]).value_counts(normalize=True).tolist(), df["city"].astype("category").cat.codes.max()]
df.assign(band=np.where(df["units"].isin([1, 2]), "low", "high"), gap=df["total"].diff().abs().clip(0, 9)).query("band == 'low'").shape
[df.head(20).apply(lambda row: row["units"] + 1, axis=1).idxmax(), df["units"].map(lambda n: n * 2).std(), items["kind"].map({"a": 1}).size]
[row["city"] for _, row in df.head().iterrows()] + [row.total for row in df.head().itertuples()]
both = pd.concat([df, df.copy()], ignore_index=True); both.loc[both["city"] == "city 1", "price"] = 0; both.sort_values(["city", "id"]).size
[len(df.to_csv(index=False)), df.head(3).to_dict("records"), pd.json_normalize(json.loads(items.to_json(orient="records"))).shape]
df.select_dtypes("number").corr().to_numpy().round(2).tolist()
"""

# The first calls of the packages in the second template, by top-level module.
PRELOADED = {
    "scipy": """
import numpy as np; from scipy import optimize, stats; x, y = np.random.default_rng(0).normal(size=(2, 200))
stats.ttest_ind(x, y), stats.pearsonr(x, y), stats.spearmanr(x, y), stats.mannwhitneyu(x, y), stats.linregress(x, y), stats.f_oneway(x, y)
stats.chi2_contingency([[3, 4], [5, 6]]), stats.shapiro(x), stats.norm.ppf(0.9), stats.zscore(x), stats.gaussian_kde(x)(y)
optimize.curve_fit(lambda x, a, b: a * x + b, x, y), optimize.minimize(lambda point: point @ point, [1, 2])
""",
    "sklearn": """
import numpy as np; from sklearn import decomposition, ensemble, linear_model, metrics, model_selection, preprocessing
X = preprocessing.StandardScaler().fit_transform(np.random.default_rng(0).normal(size=(2000, 4))); y = X[:, 0] * X[:, 1] > 0
X, U, y, v = model_selection.train_test_split(X, y, random_state=0)
linear_model.LinearRegression().fit(X, y).score(U, v)
metrics.classification_report(v, linear_model.LogisticRegression().fit(X, y).predict(U))
ensemble.RandomForestClassifier(20, random_state=0).fit(X, y).score(U, v)
ensemble.RandomForestRegressor(5, random_state=0).fit(X, y).predict(U)
decomposition.PCA(2).fit_transform(U)
""",
}
