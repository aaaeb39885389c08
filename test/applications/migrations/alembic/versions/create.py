import sqlalchemy as sa
from alembic import op

revision = "create"
down_revision = None


def upgrade():
    op.create_table(
        "orders",
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("cents", sa.Integer, nullable=False),
        sa.Column("writer", sa.String(100), nullable=False),
    )
