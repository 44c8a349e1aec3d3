"""Create the table of orders."""

from django.db import migrations


class Migration(migrations.Migration):
    operations = (migrations.RunSQL("create table orders (id serial, shipped boolean default false)"),)
