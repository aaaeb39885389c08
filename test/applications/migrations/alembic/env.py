import sqlalchemy as sa
from alembic import context

metadata = sa.MetaData()
sa.Table(
    "orders",
    metadata,
    sa.Column("id", sa.Integer, primary_key=True),
    sa.Column("cents", sa.BigInteger, nullable=False),
    sa.Column("writer", sa.String(20), nullable=False),
    sa.Column("currency", sa.Text),
)

with sa.create_engine("postgresql+psycopg://").connect() as connection:
    context.configure(
        connection=connection,
        target_metadata=metadata,
        include_schemas=True,
        include_name=lambda name, type_, parents: (type_, name) != ("schema", "fenceline"),
    )
    with context.begin_transaction():
        context.run_migrations()
