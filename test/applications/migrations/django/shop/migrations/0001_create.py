from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel(
            "Order",
            fields=[
                ("id", models.AutoField(primary_key=True)),
                ("cents", models.IntegerField()),
                ("writer", models.CharField(max_length=100)),
            ],
            options={"db_table": "orders"},
        )
    ]
