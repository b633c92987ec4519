from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    operations = [
        migrations.CreateModel(
            "Note",
            [
                ("number", models.IntegerField(primary_key=True, serialize=False)),
                ("text", models.TextField()),
                ("words", models.IntegerField(null=True)),
            ],
        )
    ]
