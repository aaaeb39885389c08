from django.db import migrations, models


def create_model(name, *fields):
    return migrations.CreateModel(
        name, [("id", models.AutoField(primary_key=True)), ("name", models.TextField()), *fields]
    )


class Migration(migrations.Migration):
    operations = (
        create_model("Account"),
        create_model("Statement", ("account", models.ForeignKey("Account", models.CASCADE, null=True, blank=True))),
        create_model("Entry", ("statement", models.ForeignKey("Statement", models.CASCADE))),
        migrations.RunSQL("insert into bank_account (name) values ('alice'), ('bob')"),
    )
