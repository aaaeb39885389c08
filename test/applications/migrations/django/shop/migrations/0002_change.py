from django.db import migrations, models


def backfill(apps, schema_editor):
    apps.get_model("shop", "Order").objects.update(currency="EUR")


class Migration(migrations.Migration):
    dependencies = [("shop", "0001_create")]
    operations = [
        migrations.AddField("Order", "currency", models.TextField(null=True)),
        migrations.RunPython(backfill),
        migrations.AlterField("Order", "cents", models.BigIntegerField()),
        migrations.AlterField("Order", "writer", models.CharField(max_length=20)),
    ]
