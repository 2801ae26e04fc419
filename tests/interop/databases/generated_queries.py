"""Generates queries, and describes what each returns. The same file runs in a session, and natively with the original drivers."""

import enum
import random
import warnings
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import numpy
import pandas
import sqlalchemy as sa


class Size(enum.IntEnum):
    LARGE = 3


class Name(enum.StrEnum):
    FIRST = "Ana"


class Colour(enum.Enum):
    RED = "red"


TEXTS = ["Ana", "ana", "Bo 50%", "", "9", "10", "it's", "a\\b", "\\", "%s", "%(a)s", "%%", ":a", "$1", "é€😀", "a\nb", "NULL", '{"a",b}']


def moment(generator):
    return datetime(2026, generator.randint(1, 3), 5, generator.choice([0, 12, 23]), microsecond=generator.choice([0, 5, 120_000]))


def zone(generator):
    return generator.choice([UTC, timezone(timedelta(hours=5, minutes=30)), timezone(timedelta(hours=-8))])


# The generators of each kind of parameter.
VALUES = {
    "integer": [
        lambda generator: generator.randint(-3, 12),
        lambda generator: generator.choice([-1, 1]) * 2 ** generator.choice([15, 31, 63, 70]) + generator.randint(-1, 1),
        lambda generator: Size.LARGE,
    ],
    "numpy": [lambda generator: generator.choice([numpy.int64, numpy.int32, numpy.uint8, numpy.float64])(generator.randint(0, 12))],
    "fraction": [
        lambda generator: generator.choice([1.5, -0.25, 0.1, 2.0, 1.005, 1e-7, 1e22, -0.0, generator.random()]),
        lambda generator: generator.choice([float("nan"), float("inf"), Decimal("NaN")]),
        lambda generator: Decimal(generator.randint(-(10**20), 10**20)).scaleb(-generator.randint(0, 22)),
        lambda generator: Decimal(generator.choice(["1.10", "1.005", "1E+3", "-0.5"])),
    ],
    "text": [lambda generator: generator.choice(TEXTS), lambda generator: generator.choice([*TEXTS, Name.FIRST, numpy.str_("Cy")])],
    "moment": [
        moment,
        lambda generator: moment(generator).date(),
        lambda generator: moment(generator).replace(tzinfo=zone(generator)),
        lambda generator: pandas.Timestamp(moment(generator), tz=generator.choice([None, "UTC"])),
    ],
    "duration": [
        lambda generator: timedelta(days=generator.randint(-20, 20), seconds=generator.randint(0, 86_399)),
        lambda generator: timedelta(microseconds=generator.randint(-(10**10), 10**10)),
        lambda generator: pandas.Timedelta(hours=generator.randint(-50, 50)),
    ],
    "time": [lambda generator: moment(generator).time(), lambda generator: time(9, 30, tzinfo=zone(generator))],
    "bytes": [lambda generator: generator.choice([b"", b"1", b"Ana", b"\\'\0", bytearray("é".encode())])],
    "binary": [lambda generator: generator.randbytes(generator.randint(0, 300))],
    "uuid": [lambda generator: UUID(int=generator.randint(1, 3))],
    "flag": [lambda generator: generator.choice([True, False, None, numpy.True_])],
    "integers": [lambda generator: [generator.choice([1, 2, 3, 2**40, None]) for _ in range(generator.randint(0, 3))]],
    "texts": [lambda generator: generator.sample([*TEXTS, None], generator.randint(0, 4))],
    "list": [
        lambda generator: generator.choice([[[1, 2], [3, None]], [1.5, 2.5], [True], [b"a"], [UUID(int=1)], [Decimal("1.10")], [[None]]]),
        lambda generator: [generator.choice([moment(generator), moment(generator).date(), timedelta(hours=-1.5)])],
    ],
    "tuple": [lambda generator: tuple(generator.sample(range(5), generator.randint(1, 3)))],
    "unusual": [lambda generator: generator.choice([Colour.RED, pandas.NaT, pandas.NA, range(2)])],
}
SCALARS = "integer fraction text moment duration time bytes uuid flag"
# Each query with the kinds of its parameters. `:a` and `:b` have the same kind.
QUERIES = [
    (f"{SCALARS} unusual", "select :a as v"),
    ("integer fraction text moment", "select greatest(:a, :b) as v, :a < :b as w"),
    ("integer fraction", "select sum(id * :a) as v, max(price-:b) as w, round(max(price) * :a, 2) as x from orders"),
    ("integer fraction", "select id, 7 / nullif(:a, 0) as v from orders where price > :b or ratio = :a order by id"),
    ("numpy", "select id from orders where id < :a or ratio > :b order by id"),
    ("integer", "select substring(name, :a) as v, id % 2 as w from orders order by id limit :b"),
    ("integer duration", "select day - :a as v from orders order by id"),
    ("moment", "select id from orders where day < :a order by id"),
    ("moment", "select id from orders where at between :a and :b order by id"),
    ("moment", "delete from orders where day >= :a"),
    ("text bytes", "select id, concat(name, :b) as v from orders where name = :a or name like '%50%' order by id"),
    ("text", "update orders set name = :a where name <> :b -- and not :a"),
    ("integer fraction moment flag bytes", "update orders set name = :a"),
    ("integer fraction text", "update orders set price = :a, ratio = :b"),
    ("flag text", "select id from orders where :a is null or paid = :a order by id"),
    ("bytes binary", "update orders set data = :a where data <> :b"),
    ("time", "select id from orders where cast(at as time) > :a order by id"),
    ("uuid", "select id from orders where token = :a"),
    ("tuple", "select id from orders where id in :a order by id"),
    ("integer flag", "insert into orders (id) values (:a)"),
    ("integer", "select count(*) as n, id + :a as v from orders group by id + :a order by 2"),
]
DIALECT_QUERIES = {
    "postgresql": [
        ("integers texts list", "select :a as v"),
        ("integers", "select id from orders where id = any(:a) order by id"),
        ("texts", "select id from orders where name <> all (:a) order by id"),
        ("integers texts", "select unnest(:a) as v"),
        ("integer", "select day + interval ':a days' as v from orders order by id"),
        ("moment", "select age(at, :a) as v, at - :b as w from orders order by id"),
        ("integer fraction text flag moment", "select jsonb_build_object('a', :a) as v"),
    ],
    "mysql": [
        ("integers texts", "select id from orders where id in :a or name in :b order by id"),
        ("integer", "select date_add(day, interval :a day) as v from orders order by id"),
        ("duration", "select addtime(at, :a) as v, cast(:b as time(6)) as w from orders order by id"),
        ("bytes", "select id, :a + 1 as v from orders where id = :a or id = 2 order by id"),
        ("integer fraction text flag moment", "select json_object('a', :a) as v"),
    ],
}
# Expressions for the types of results.
RESULTS = {
    "postgresql": """
        interval '-1 hour -30 minutes'; interval '-00:00:00.25'; interval '1 year -2 months 3 days -04:05:06.7'; interval '0'
        age(date '2026-03-05', date '2020-01-31'); array[interval '1 mon', null]; interval '100000 hours'
        'infinity'::date; '-infinity'::timestamp; 'infinity'::timestamptz; '0044-03-15'::date; '24:00'::time; '09:30+05:30'::timetz
        '2026-01-05 12:00+03'::timestamptz; 'NaN'::numeric; 'Infinity'::numeric; 'NaN'::float8; '-Infinity'::float4; 0.1::float4
        int4range(1, 5); numrange(null, 1.5, '(]'); 'empty'::int8range; daterange('2026-01-05', 'infinity')
        tsrange('2026-01-05', '2026-01-06'); tstzrange('-infinity', '2026-01-06'); array[int4range(1, 5)]
        '{"a": [1, 2.5, null, 1e400]}'::json; '"x"'::jsonb; 'null'::jsonb; array['{"a": "b"}'::jsonb]; 'a=>1, b=>NULL'::hstore
        '192.0.2.5/24'::inet; '2001:db8::/32'::cidr; array['192.0.2.5'::inet]; '08:00:2b:01:02:03'::macaddr
        row(1, null, 'a"b'); point(1, 2); 12.5::money; B'101'; 'a'::char(3); 'pg_class'::regclass; 7::oid; '7'::xid; '1 2'::int2vector
        '[0:1]={1,2}'::int[]; '{}'::text[]; array['NULL', null, 'a "b"', ' ', '\\']; array[[1.5], [2]]; array['\\x00ff'::bytea]
        array[gen_random_uuid()] is null; array['09:30+01'::timetz]; array[7::oid]; to_tsvector('simple', 'a b'); pg_sleep(0)""",
    "mysql": """
        cast('0000-00-00' as date); cast('2026-00-05' as date); cast('0000-00-00' as datetime); cast('2026-01-05 01:02:03.4' as datetime(6))
        cast('-01:30:00.5' as time(1)); cast('838:59:59' as time); cast('-00:00:01' as time); b'101'; x'00ff'; cast(-1 as unsigned)
        1 / 3; 1e0 / 3; cast(0.1 as float); true; null; json_array(1, 'é'); convert('é' using latin1); _utf8mb4'a' collate utf8mb4_bin
        point(1, 2); year('2026-01-05'); unhex('ff'); cast('a' as binary); repeat('é', 70000) like 'é%'; inet6_aton('::1')""",
}
# Statements and parameters that go to the driver as they are, as with a plain string in `read_sql`.
PLAIN = [
    ("select id from orders where name = 'Bo 50%%'", None),
    ("select id, 7 %% 4 as v from orders where name = 'Bo 50%%' and id = %s", (2,)),
    ("select %(a)s + %(b)s * %(a)s as v, '%%s' as w", {"b": 10, "a": 2, "unused": 0}),
    ("select %s as v, %s as w", ("%s", "%%")),
    ("select 5-%s as v", (-2,)),
    ("select %s as v", (1, 2)),
    ("select nope from orders", None),
    ("select * from nope", None),
    ("selec 1", None),
    ("select 1 / (id - 1) as v from orders order by id", None),
    ("insert into orders (name) values ('a')", None),
    ("update orders set name = repeat('a', 100)", None),
    ("update orders set id = id", None),
    ("insert into orders (id, name) values (%s, %s)", [(7, "a"), (8, None)]),
    ("update orders set price = %(price)s where id >= %(id)s", [{"id": 1, "price": 1.5}, {"id": 3, "price": Decimal("2.25")}]),
]
DIALECT_PLAIN = {
    "postgresql": [
        ("select 1 as v; select id from orders order by id", None),
        ("update orders set id = id; delete from orders where id = %s", (1,)),
        ("select 1 as v; delete from orders where id = 1", None),
        ("set local timezone = %s; select at::timestamptz as v from orders order by id", ("Asia/Kolkata",)),
        ("set local bytea_output = escape; select data from orders order by id", None),
        ("set local standard_conforming_strings = off; select %s as v, %s as w", ("\\'", b"\\")),
        ("do $$ begin delete from orders where name = %s; end $$", ("Ana",)),
        ("do $$ begin raise exception 'no'; end $$", None),
        ("select count(*) as n, date_trunc(%(u)s, day) as v from orders group by date_trunc(%(u)s, day)", {"u": "year"}),
        ("select id from orders where token = any(%s)", ([str(UUID(int=1))],)),
        ("select %s::int as v", (-(2**31),)),
        ("select %s as v", ("a\0b",)),
        ("show datestyle", None),
    ],
    "mysql": [("update orders set name = %s", ({"a"},))],
}

metadata = sa.MetaData()
orders = sa.Table(
    "orders",
    metadata,
    sa.Column("id", sa.Integer, primary_key=True, autoincrement=False),
    sa.Column("name", sa.String(40)),
    sa.Column("day", sa.Date),
    sa.Column("at", sa.DateTime),
    sa.Column("price", sa.Numeric(10, 2)),
    sa.Column("ratio", sa.Double),
    sa.Column("paid", sa.Boolean),
    sa.Column("data", sa.LargeBinary),
    sa.Column("token", sa.Uuid),
    sa.Column("details", sa.JSON),
    prefixes=["temporary"],
)
ROWS = [
    (1, "Ana", date(2026, 1, 5), datetime(2026, 1, 5, 12), Decimal("1.01"), 0.1, True, b"\0\\\xff", UUID(int=1), {"a": [1, "é"]}),
    (2, "Bo 50%", date(2026, 2, 5), datetime(2026, 2, 5), Decimal("1.10"), 1.5, False, b"Ana", UUID(int=2), [None]),
    (3, "Cy", date(2026, 3, 5), datetime(2026, 3, 5, 23), Decimal("-7"), None, None, b"", None, "x"),
]
TYPED_COLUMNS = {"id": "integer fraction", "name": "text", "day": "moment", "at": "moment", "price": "fraction", "ratio": "fraction"}


def describe(value):
    """Has the value's type, except that the drivers' own classes for ranges, and `memoryview` and `bytes`, count as one."""
    if isinstance(value, list | tuple):
        return f"{type(value).__name__}({', '.join(map(describe, value))})"
    if hasattr(value, "isempty"):
        return "Range()" if value.isempty else f"Range({describe([value.lower, value.upper, value.lower_inc, value.upper_inc])})"
    if isinstance(value, datetime | time):
        return f"{type(value).__name__}({value.isoformat()})"
    return repr(bytes(value) if isinstance(value, memoryview) else value)


def rows_of(result):
    return [list(result.keys()), *map(tuple, result)] if result.returns_rows else result.rowcount


def frame_of(frame):
    return [[f"{name}: {kind}" for name, kind in frame.dtypes.items()], *frame.itertuples(index=False, name=None)]


def round_trip(connection, frame, method):
    sa.Table("copies", sa.MetaData()).drop(connection, checkfirst=True)
    count = frame.to_sql("copies", connection, index=False, method=method)
    return [count, frame_of(pandas.read_sql("copies", connection)), frame_of(pandas.read_sql("select * from copies", connection))]


def generated_cases(dialect, seed, count):
    """Yields each case's description, and a function of a connection."""
    generator = random.Random(seed)

    def values(kinds):
        kind = generator.choice(kinds.split())
        return {name: generator.choice(VALUES[kind])(generator) for name in "ab"}

    queries = QUERIES + DIALECT_QUERIES[dialect]
    for index in range(count):
        kinds, sql = queries[index % len(queries)]
        parameters = values(kinds)
        if index % 10 == 9:
            column, kinds = generator.choice(list(TYPED_COLUMNS.items()))
            value = values(kinds)["a"]
            query = sa.select(orders).where(orders.c[column] >= value).order_by(orders.c.id)
            yield f"{column} >= {value!r}", lambda connection, query=query: rows_of(connection.execute(query))
        elif sql.startswith("select") and generator.random() < 0.3:
            read = lambda connection, sql=sql, given=parameters: frame_of(pandas.read_sql(sa.text(sql), connection, params=given))  # noqa: E731
            yield f"read_sql: {sql} {parameters}", read
        else:
            yield f"{sql} {parameters}", lambda connection, sql=sql, given=parameters: rows_of(connection.execute(sa.text(sql), given))


def fixed_cases(dialect):
    for line in RESULTS[dialect].strip().splitlines():
        for expression in line.strip().split("; "):
            sql = f"select {expression} as v".replace("%", "%%")
            yield sql, lambda connection, sql=sql: rows_of(connection.exec_driver_sql(sql))
    for sql, parameters in PLAIN + DIALECT_PLAIN[dialect]:
        yield f"{sql} {parameters}", lambda connection, sql=sql, given=parameters: rows_of(connection.exec_driver_sql(sql, given))
    streamed = sa.select(orders).where(orders.c.name.like("%o%") | (orders.c.id % 2 == 1)).order_by(orders.c.id)
    yield "yield_per", lambda connection: rows_of(connection.execute(streamed.execution_options(yield_per=2)))
    yield "JSON", lambda connection: rows_of(connection.execute(sa.select(orders.c.details["a"][1].as_string()).order_by(orders.c.id)))
    frame = pandas.DataFrame(
        {
            "count": pandas.array([2**40, None, -1], dtype="Int64"),
            "share (%)": [0.1, numpy.nan, -1e300],
            "it's": ["50%", None, "a\\b'é"],
            "at": pandas.to_datetime(["2026-01-05 12:00", None, "1970-01-02 00:00"]),
            "zoned": pandas.date_range("2026-01-05", periods=3, tz="UTC"),
            "day": [date(2026, 1, 5), None, date(1, 1, 1)],
            "time": [time(9, 30), None, time(0)],
            "flag": [True, False, True],
            "amount": [Decimal("1.10"), None, Decimal(3)],
        }
    )
    for method in None, "multi":
        yield f"to_sql {method}", lambda connection, method=method: round_trip(connection, frame, method)


def outcomes(url, seed, count):
    """Returns the generated and the fixed cases, each with its rows or its error's class, and with the table if it has changed."""
    warnings.simplefilter("ignore")
    engine = sa.create_engine(url)
    dialect = "postgresql" if engine.dialect.name == "postgresql" else "mysql"

    def table(connection):
        return describe(rows_of(connection.execute(sa.select(orders).order_by(orders.c.id))))

    def outcome(connection, run):
        try:
            result, after = describe(run(connection)), table(connection)
        except Exception as error:
            cause = error.__cause__ if isinstance(error, pandas.errors.DatabaseError) else error
            # Only the server's errors are compared by class.
            original = getattr(cause, "orig", None)
            has_number = any(isinstance(argument, int) for argument in getattr(original, "args", ()))
            is_from_server = has_number or getattr(original, "pgcode", None) or getattr(original, "sqlstate", None)
            return f"error {type(cause).__name__}" if is_from_server else "error"
        finally:
            connection.rollback()
        return result if after == before else f"{result} and then {after}"

    with engine.connect() as connection:
        if dialect == "mysql":
            connection.exec_driver_sql("set sql_mode = 'STRICT_ALL_TABLES'")
        orders.create(connection)
        connection.execute(orders.insert(), [dict(zip(orders.c.keys(), row, strict=True)) for row in ROWS])
        connection.commit()
        before = table(connection)
        groups = generated_cases(dialect, seed, count), fixed_cases(dialect)
        results = [[[name, outcome(connection, run)] for name, run in cases] for cases in groups]
    engine.dispose()
    return results
