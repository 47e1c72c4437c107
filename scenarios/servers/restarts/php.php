<?php

$database = new PDO('sqlite:/store.db');
$database->exec('CREATE TABLE IF NOT EXISTS store (key PRIMARY KEY, value)');
$key = $_SERVER['REQUEST_URI'];

if ($_SERVER['REQUEST_METHOD'] === 'PUT') {
    $database->prepare('REPLACE INTO store VALUES (?, ?)')->execute([$key, file_get_contents('php://input')]);
} else {
    $query = $database->prepare('SELECT value FROM store WHERE key = ?');
    $query->execute([$key]);
    echo $query->fetchColumn();
}
