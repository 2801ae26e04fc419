"""SQLAlchemy's dialect for `postgresql://` URLs. It compiles the SQL of psycopg2, which such a URL means natively."""

from collections.abc import Callable
from types import ModuleType
from typing import Any

from sqlalchemy.dialects.postgresql import HSTORE, AbstractRange
from sqlalchemy.dialects.postgresql.base import PGDialect
from sqlalchemy.dialects.postgresql.pg8000 import PGDialect_pg8000
from sqlalchemy.dialects.postgresql.psycopg2 import PGDialect_psycopg2

from . import postgres_driver, postgres_results

HSTORE_OIDS = "select oid, typarray from pg_catalog.pg_type where typname = 'hstore'"


class _Hstore(HSTORE):  # type: ignore[misc]
    def result_processor(self, _dialect: object, _column_type: object) -> None:
        """The driver returns a dictionary."""


class Dialect(PGDialect_pg8000):  # type: ignore[misc]
    supports_statement_cache = True
    use_insertmanyvalues_wo_returning = True
    statement_compiler = PGDialect_psycopg2.statement_compiler
    preparer = PGDialect_psycopg2.preparer
    create_connect_args = PGDialect_psycopg2.create_connect_args
    # pg8000's own methods cannot roll back a prepared transaction.
    do_begin_twophase, do_prepare_twophase = PGDialect.do_begin_twophase, PGDialect.do_prepare_twophase
    do_commit_twophase, do_rollback_twophase = PGDialect.do_commit_twophase, PGDialect.do_rollback_twophase
    # pg8000's types would cast each parameter to its column's type, which rounds it. The driver has SQLAlchemy's own ranges.
    colspecs = {kind: own for kind, own in PGDialect_psycopg2.colspecs.items() if not issubclass(kind, AbstractRange)} | {HSTORE: _Hstore}

    @classmethod
    def import_dbapi(cls) -> ModuleType:
        return postgres_driver

    def on_connect(self) -> Callable[[postgres_driver.Connection], None]:
        def prepare(connection: postgres_driver.Connection) -> None:
            if self.client_encoding is not None:
                self._set_client_encoding(connection, self.client_encoding)
            if self._json_deserializer:
                connection.pg_types.update(postgres_results.readers(self._json_deserializer))
            read_hstore = HSTORE().result_processor(self, None)
            for oid, array_oid in connection.execute_simple(HSTORE_OIDS).rows:
                connection.pg_types.update({oid: read_hstore, array_oid: postgres_results.array_of(read_hstore)})

        return prepare

    def do_execute_no_params(self, cursor: Any, statement: str, _context: object = None) -> None:
        cursor.execute(statement, None)

    def is_disconnect(self, _error: Exception, connection: Any, _cursor: object) -> bool:
        return bool(getattr(connection, "closed", False))
