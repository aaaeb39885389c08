import sqlalchemy as sa
from alembic import op

revision = "change"
down_revision = "create"


def upgrade():
    op.add_column("orders", sa.Column("currency", sa.Text))
    op.execute("update orders set currency = 'EUR'")
    op.alter_column("orders", "cents", type_=sa.BigInteger)
    op.alter_column("orders", "writer", type_=sa.String(20))
