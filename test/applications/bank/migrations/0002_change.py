"""Guarded tables would reject the backfill and the new key types."""

from django.db import migrations, models


def backfill(apps, schema_editor):
    apps.get_model("bank", "Account").objects.update(currency="EUR")


class Migration(migrations.Migration):
    dependencies = (("bank", "0001_create"),)
    operations = (
        *(
            migrations.AlterField(model, "id", models.BigAutoField(primary_key=True))
            for model in ("Account", "Statement", "Entry")
        ),
        migrations.AddField("Account", "currency", models.TextField(null=True)),
        migrations.RunPython(backfill),
        migrations.AlterField("Account", "currency", models.TextField(default="EUR")),
    )
